package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/libvirtguests"
)

const debianGuestsSettings = "etc/default/libvirt-guests"

func TestTheSettingsOfLibvirtGuestsTakeEffect(t *testing.T) {
	for name, before := range map[string]string{
		"quotes and comments": "ON_BOOT=\"start\"   # as before\nON_SHUTDOWN='suspend'\n\tPARALLEL_SHUTDOWN=10",
		"a default":           "ON_SHUTDOWN=${UNSET:-suspend}\n",
		"one line":            "ON_BOOT=start; ON_SHUTDOWN=suspend; PARALLEL_SHUTDOWN=5\n",
		"one export":          "export ON_BOOT=start ON_SHUTDOWN=suspend\n",
		"a calculation":       "PARALLEL_SHUTDOWN=\"$(( $(echo 8) / 2 ))\"\n",
		"a condition":         "if true; then\n  ON_BOOT=start\nelse\n  ON_BOOT=ignore\nfi\n",
		"a backslash":         "ON_BOOT=start\nURIS=default\\",
		"a carriage return":   "ON_SHUTDOWN=shutdown\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			h := debian(t)
			h.write(debianGuestsSettings, before)
			s := on(h)
			if err := s.Init(t.Context(), hostA, nil); err != nil {
				t.Fatalf("%v\n%s", err, &s.out)
			}
			const script = `ON_BOOT=ignore ON_SHUTDOWN=shutdown PARALLEL_SHUTDOWN=0; . "$0"; echo $ON_BOOT $ON_SHUTDOWN $PARALLEL_SHUTDOWN`
			got, err := exec.CommandContext(t.Context(), "sh", "-c", script, filepath.Join(h.root, debianGuestsSettings)).CombinedOutput()
			if after := h.read(debianGuestsSettings); err != nil || string(got) != "ignore shutdown 0\n" || !strings.HasPrefix(after, before) {
				t.Errorf("the shell gets %q (%v) from\n%s", got, err, after)
			}
			wantPrepared(t, h, "libvirtd")
		})
	}
}

func TestSettingsThatCannotBeOverriddenAreLeftToTheOwner(t *testing.T) {
	for _, before := range []string{"ON_BOOT=start\nreturn\n", "readonly ON_BOOT=start\n", "ON_BOOT=\"start\n"} {
		h := debian(t)
		h.write(debianGuestsSettings, before)
		h.write("etc/libvirt/qemu.conf", "auto_shutdown_poweroff = \"all\"\n")
		h.enabled[libvirtguests.Unit] = false
		s := on(h)
		if err := s.Init(t.Context(), hostA, nil); err != nil || !strings.Contains(s.out.String(), "Appending them would not work") {
			t.Errorf("%q: %v\n%s", before, err, &s.out)
		}
		if h.read(debianGuestsSettings) != before || h.enabled[libvirtguests.Unit] || len(libvirtguests.AutoShutdown(os.DirFS(h.root))) != 1 {
			t.Errorf("%q: the handling of a shutdown has changed:\n%s", before, h.state())
		}
	}
}

func TestEachChangeNamesItsGuests(t *testing.T) {
	h := debian(t)
	h.write(debianGuestsSettings, "ON_BOOT=start\nON_SHUTDOWN=suspend\n")
	h.withAutostart = []string{"dns"}
	s := on(h)
	s.DryRun = true
	if err := s.Init(t.Context(), hostA, nil); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{effectNoStartAtBoot + ": 'my web'\n", effectNotSaved + ": 'my web', dns\n", effectConsole + ": 'my web', dns\n"} {
		if !strings.Contains(s.out.String(), want) {
			t.Errorf("want %q in\n%s", want, &s.out)
		}
	}
}

func TestLibvirtsOwnShutdownIsTurnedOff(t *testing.T) {
	const before = "#auto_shutdown_poweroff = \"all\"\nauto_shutdown_try_save = \"persistent\" # fast\nauto_shutdown_try_shutdown=\"all\"\nauto_shutdown_wait = 60\n"
	const want = "#auto_shutdown_poweroff = \"all\"\nauto_shutdown_try_save = \"none\" # fast\nauto_shutdown_try_shutdown = \"none\"\nauto_shutdown_wait = 60\n"
	h := rhel(t)
	if err := on(h).Init(t.Context(), hostA, nil); err != nil {
		t.Fatal(err)
	}
	h.enabled[libvirtguests.Unit] = false
	h.write(libvirtguests.QEMUSettings, before)
	h.write(libvirtguests.QEMUSettingsExtract, before)

	h.job = "Unbounded"
	if err := on(h).Prepare(t.Context()); err == nil || h.read(libvirtguests.QEMUSettings) != before || slices.Contains(h.stopped, "virtqemud.service") {
		t.Errorf("during a migration: %v\n%s", err, h.state())
	}
	h.job = "None"
	s := on(h)
	if err := s.Prepare(t.Context()); err != nil || !strings.Contains(s.out.String(), effectNoStartAtBoot+": 'my web'") {
		t.Fatalf("%v\n%s", err, &s.out)
	}
	if h.read(libvirtguests.QEMUSettings) != want || h.read(libvirtguests.QEMUSettingsExtract) != want || !slices.Contains(h.stopped, "virtqemud.service") {
		t.Errorf("want the settings off, and virtqemud restarted:\n%s", h.state())
	}
	wantPrepared(t, h, "virtproxyd")
}
