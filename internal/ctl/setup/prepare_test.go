package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft/exit"
)

// session is a run of ftctl on a fake host.
type session struct {
	Machine
	out               strings.Builder
	questions, starts int
}

func on(h *fakeHost) *session {
	s := &session{}
	s.Machine = Machine{
		ConfigFile: filepath.Join(h.root, "ftagent.toml"), Root: h.root, Stdout: &s.out, Stderr: &s.out, Run: h.run, CanConfirm: true,
		Confirm: func(context.Context, string, string) error { s.questions++; return nil },
		Start:   func(context.Context) error { s.starts++; return nil },
	}
	return s
}

var hostA = Host{Name: "host-a", Address: "127.0.0.1"}

func wantPrepared(t *testing.T, h *fakeHost, tlsDaemon string) {
	t.Helper()
	for _, unit := range []string{tlsDaemon + "-tls.socket", h.guestDaemon + ".socket", "libvirt-guests.service"} {
		if !h.active[unit] || !h.enabled[unit] {
			t.Errorf("%s is not active and enabled", unit)
		}
	}
	if got, want := h.read("etc/libvirt/"+h.guestDaemon+".conf"), "#max_workers = 20\nmax_workers = 512\n"; got != want {
		t.Errorf("the daemon's settings are %q, want %q", got, want)
	}
	if diff := cmp.Diff(h.resources, map[string]string{"pool-default": "autostart", "net-default": "autostart"}); diff != "" {
		t.Errorf("pools and networks (-got +want):\n%s", diff)
	}
	if slices.Contains(h.stopped, "libvirt-guests.service") {
		t.Error("libvirt-guests was stopped, which shuts down all guests")
	}
	again := on(h)
	if err := again.Prepare(t.Context()); err != nil || again.out.String() != "libvirt is prepared already.\n" {
		t.Errorf("a second preparation: %v\n%s", err, &again.out)
	}
}

func TestInitPreparesLibvirtd(t *testing.T) {
	h := debian(t)
	h.active["libvirtd-tcp.socket"] = true
	s := on(h)
	if err := s.Init(t.Context(), hostA, nil); err != nil || s.questions != 1 {
		t.Fatalf("%v after %d questions\n%s", err, s.questions, &s.out)
	}
	wantPrepared(t, h, "libvirtd")
	if !h.active["libvirtd-tcp.socket"] || !h.active["libvirtd-ro.socket"] || h.liveWorkers != "512" {
		t.Errorf("want all earlier sockets, and the new limit in the running daemon: %v, %q", h.active, h.liveWorkers)
	}
	if info, err := os.Stat(filepath.Join(h.root, "etc/libvirt/libvirtd.conf")); err != nil || info.Mode() != 0o640 {
		t.Errorf("libvirtd.conf has not kept its mode: %v, %v", info, err)
	}
}

func TestInitPreparesModularDaemons(t *testing.T) {
	h := rhel(t)
	s := on(h)
	if err := s.Init(t.Context(), hostA, nil); err != nil {
		t.Fatalf("%v\n%s", err, &s.out)
	}
	wantPrepared(t, h, "virtproxyd")
	if got, want := h.read("etc/sysconfig/libvirt-guests"), "ON_BOOT=ignore\nON_SHUTDOWN=shutdown\n"; got != want {
		t.Errorf("libvirt-guests has the settings %q, want %q", got, want)
	}
	if slices.Contains(h.stopped, "virtqemud.service") || !h.active["virtstoraged.socket"] {
		t.Errorf("want virtqemud never stopped, and the other sockets started: %v, %v", h.stopped, h.active)
	}
}

func TestLibvirtIsNotChangedUnasked(t *testing.T) {
	declined := errors.New("declined")
	for _, tt := range []struct {
		name, want string
		change     func(*session, *Host)
		wantErr    error
	}{
		{name: "a dry run", want: "enable libvirtd-tls.socket", change: func(s *session, _ *Host) { s.DryRun = true }},
		{name: "no terminal", want: "run ftctl cluster prepare", change: func(s *session, _ *Host) { s.CanConfirm = false }},
		{name: "--no-start", change: func(_ *session, h *Host) { h.NoStart = true }},
		{name: "--libvirt=false", change: func(_ *session, h *Host) { h.LeaveLibvirt = true }},
		{name: "a witness", change: func(_ *session, h *Host) { h.Witness = true }},
		{name: "the answer no", want: "max_workers = 512", wantErr: declined, change: func(s *session, _ *Host) {
			s.Confirm = func(context.Context, string, string) error { return declined }
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h, host := debian(t), hostA
			s, before := on(h), h.state()
			tt.change(s, &host)
			if err := s.Init(t.Context(), host, nil); !errors.Is(err, tt.wantErr) || !strings.Contains(s.out.String(), tt.want) {
				t.Errorf("got %v, want %v and %q in\n%s", err, tt.wantErr, tt.want, &s.out)
			}
			if diff := cmp.Diff(h.state(), before); diff != "" || s.questions > 0 {
				t.Errorf("%d questions, and changes (-got +want):\n%s", s.questions, diff)
			}
			if isInCluster, want := s.CheckNotInCluster() != nil, !s.DryRun && tt.wantErr == nil; isInCluster != want {
				t.Errorf("the host is in a cluster: %v, want %v", isInCluster, want)
			}
		})
	}
}

func TestTheOwnersSetupStays(t *testing.T) {
	for _, tt := range []struct{ file, content string }{
		{"etc/pki/CA/cacert.pem", "theirs"},
		{"etc/libvirt/libvirtd.conf", "max_workers = 900\ncert_file = \"/srv/cert.pem\"\n"},
		{"etc/libvirt/libvirtd.conf", "max_workers = 900\ntls_no_verify_certificate = 1\n"},
	} {
		h := debian(t)
		h.write(tt.file, tt.content)
		h.resources = map[string]string{"pool-fast": "active", "net-default": "inactive", "net-lan": "active"}
		h.firewalld = "ssh\n"
		s := on(h)
		if err := s.Init(t.Context(), hostA, nil); err != nil {
			t.Fatal(err)
		}
		if h.read(tt.file) != tt.content || h.read("etc/pki/libvirt/servercert.pem") != "" || h.active["libvirtd-tls.socket"] || len(h.stopped) > 0 {
			t.Errorf("%s: the owner's TLS setup has changed:\n%s", tt.content, h.state())
		}
		if len(h.resources) != 3 || h.resources["net-default"] != "inactive" {
			t.Errorf("pools and networks: %v", h.resources)
		}
		for _, want := range []string{tt.file + " is your own", "firewall-cmd --permanent"} {
			if !strings.Contains(s.out.String(), want) {
				t.Errorf("want %q in\n%s", want, &s.out)
			}
		}
	}
}

// After each failure, libvirt and the agent are running, and ftctl cluster prepare does the rest.
func TestAFailedPreparationIsCompletedLater(t *testing.T) {
	for _, tt := range []struct {
		name, want string
		fault      func(*fakeHost)
		isOptional bool
	}{
		{name: "a migration", want: "would abort a job of my web", fault: func(h *fakeHost) { h.job = "Unbounded" }},
		{name: "an ephemeral secret", want: "would lose the secrets", fault: func(h *fakeHost) { h.secrets = " 5c1e  volume /a\n" }},
		{name: "libvirtd fails with TLS", want: "Cannot read certificate", fault: func(h *fakeHost) { h.refusesTLS = true }},
		{name: "the network does not start", want: "already in use", fault: func(h *fakeHost) { h.refusesNAT = true }, isOptional: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := debian(t)
			tt.fault(h)
			s := on(h)
			err := s.Init(t.Context(), hostA, nil)
			if exit.Is(err, exit.Failed) == tt.isOptional || !strings.Contains(s.out.String(), tt.want) {
				t.Errorf("got %v, want %q in\n%s", err, tt.want, &s.out)
			}
			if !h.active["libvirtd.service"] || !h.active["libvirtd.socket"] || s.starts != 1 {
				t.Errorf("the agent was started %d times, and these units are active: %v", s.starts, h.active)
			}
			if h.job != "None" && len(h.stopped) > 0 {
				t.Errorf("%v were stopped during a job", h.stopped)
			}
			h.job, h.secrets, h.refusesTLS, h.refusesNAT = "None", "", false, false
			if err := on(h).Prepare(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantPrepared(t, h, "libvirtd")
		})
	}
}

func TestTheDefaultNetworkHidesNoAddress(t *testing.T) {
	for _, tt := range []struct {
		routes, peer string
		want         bool
	}{
		{routes: "192.168.1.0/24 dev eth0 src 192.168.1.5", peer: "192.168.1.6:7948", want: true},
		{routes: "192.168.0.0/16 dev eth0 src 192.168.1.5", peer: "[fd00::1]:7948"},
		{routes: "192.168.122.9 via 10.0.0.2 dev eth0"},
		{peer: "192.168.122.9:7948"},
	} {
		h := debian(t)
		h.routes = tt.routes
		s := on(h)
		if _, err := s.planFor(t.Context(), hostA, tt.peer); err != nil || strings.Contains(s.out.String(), "start the network") != tt.want {
			t.Errorf("%+v: %v\n%s", tt, err, &s.out)
		}
	}
}

func TestASettingIsReplacedInPlace(t *testing.T) {
	for _, tt := range []struct{ content, line, want string }{
		{"a = 1\n  max_workers=30 # ours\nmax_workers = 5\n", "max_workers = 512", "a = 1\nmax_workers = 512 # ours\nmax_workers = 512\n"},
		{"admin_max_workers = 5", "max_workers = 512", "admin_max_workers = 5\nmax_workers = 512\n"},
	} {
		if got := string(withLine([]byte(tt.content), tt.line)); got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.content, got, tt.want)
		}
	}
}
