package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ftagent/internal/base/libvirtguests"
	"ftagent/internal/base/text"
)

// These steps of a preparation change what libvirt does with the guests when the host shuts down and boots.

// guestsSettings are the settings that libvirt-guests must have. It then shuts the guests down, and starts none of them at boot.
var guestsSettings = []string{"ON_BOOT=ignore", "ON_SHUTDOWN=shutdown", "PARALLEL_SHUTDOWN=0"}

// The effects that a step can have on running guests. Each is followed by the names of those guests.
const (
	effectNoStartAtBoot = "no longer started at boot, unless ftagent protects them or you run virsh autostart"
	effectNotSaved      = "shut down instead of saved at a shutdown of the host"
	effectShutDown      = "shut down by libvirt-guests at a shutdown of the host"
	effectConsole       = "disconnected from any open virsh console"
)

// planShutdown leaves the guests' shutdown to libvirt-guests, which runs after ftagent has moved the protected guests. The service
// reads its settings each time it acts. It must never be restarted, because stopping it shuts down all guests.
func (p *preparation) planShutdown(ctx context.Context) error {
	root := os.DirFS(p.root())
	service, err := p.unit(ctx, libvirtguests.Unit)
	if err != nil {
		return err
	}
	file, _ := libvirtguests.Settings(root)
	isReady := service.isUsable && file != "" && p.planGuestsSettings(ctx, service)
	if settings := libvirtguests.AutoShutdown(root); len(settings) > 0 {
		if !isReady { // Nothing else would shut the guests down.
			p.advise("set up %s, and then run %s to turn off %s, with which libvirt stops the guests before they can move",
				libvirtguests.Unit, prepareCommand, text.List(settings))
			return nil
		}
		p.planAutoShutdownOff(ctx, settings)
	}
	if isReady && !service.isOn() {
		p.add(func(ctx context.Context) error { return p.systemctl(ctx, "enable", "--now", libvirtguests.Unit) },
			"enable %s, which shuts the guests down before the host", libvirtguests.Unit)
		p.affects(ctx, effectShutDown)
	}
	return nil
}

// planGuestsSettings gives libvirt-guests the guestsSettings, and reports whether that is possible. Its settings file is a shell
// script, which an edit could break. The settings are therefore appended, and only if a shell then arrives at the right values.
func (p *preparation) planGuestsSettings(ctx context.Context, service unitState) bool {
	root := os.DirFS(p.root())
	file, current := libvirtguests.Settings(root)
	lines := slices.DeleteFunc(slices.Clone(guestsSettings), func(line string) bool {
		key, value, _ := strings.Cut(line, "=")
		return libvirtguests.IsSurelySet(root, key, value)
	})
	_, err := p.withGuestsSettings(ctx, file, lines)
	if err != nil { // A setting that looks right may not be, for example if its line ends with a carriage return.
		lines = guestsSettings
		_, err = p.withGuestsSettings(ctx, file, lines)
	}
	if err != nil {
		p.advise("set %s in %s, and then run %s. Appending them would not work, because %v", strings.Join(guestsSettings, " "), file, prepareCommand, err)
		return false
	}
	if len(lines) == 0 {
		return true
	}
	appendLines := func(ctx context.Context) error {
		content, err := p.withGuestsSettings(ctx, file, lines) // The file may have changed while the operator was asked.
		if err != nil {
			return err
		}
		return p.editFile(file, func([]byte) []byte { return content })
	}
	p.add(appendLines, "set %s in %s, so that guests shut down with the host, and only those with autostart boot with it", strings.Join(lines, " "), file)
	if service.isEnabled && current["ON_BOOT"] != "ignore" {
		p.affects(ctx, effectNoStartAtBoot, "--no-autostart")
	}
	if service.isEnabled && current["ON_SHUTDOWN"] != "shutdown" {
		p.affects(ctx, effectNotSaved)
	}
	return true
}

// withGuestsSettings returns the content of the settings file of libvirt-guests with lines appended. It returns an error unless a
// shell that reads this content gets the guestsSettings. The settings that lines leaves out must have the right default.
func (p *preparation) withGuestsSettings(ctx context.Context, file string, lines []string) ([]byte, error) {
	content, err := os.ReadFile(filepath.Join(p.root(), file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(lines) > 0 {
		content = withShellLines(content, lines)
	}
	candidate, err := os.CreateTemp("", "ftctl-*.sh")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.Remove(candidate.Name()) }() // A temporary file that stays does no harm.
	_, err = candidate.Write(content)
	if err = errors.Join(err, candidate.Close()); err != nil {
		return nil, err
	}
	var defaults, results []string
	for _, setting := range guestsSettings {
		key, _, _ := strings.Cut(setting, "=")
		if slices.Contains(lines, setting) {
			setting = key + "="
		}
		defaults = append(defaults, setting)
		results = append(results, key+"=$"+key)
	}
	script := fmt.Sprintf(`%s; . "$1" >/dev/null; echo "%s"`, strings.Join(defaults, " "), strings.Join(results, " "))
	output, err := p.Run(ctx, "sh", "-c", script, "sh", candidate.Name())
	if err != nil {
		return nil, errors.New("the shell cannot read the file")
	}
	if output != strings.Join(guestsSettings, " ")+"\n" {
		return nil, errors.New("the file keeps them from taking effect")
	}
	return content, nil
}

// withShellLines appends lines to a shell script. The empty line before them ends a last line that has a trailing backslash.
func withShellLines(script []byte, lines []string) []byte {
	if len(script) > 0 {
		script = append(bytes.TrimSuffix(script, []byte("\n")), "\n\n# Added by ftctl. These lines override the settings above.\n"...)
	}
	return append(script, strings.Join(lines, "\n")+"\n"...)
}

// planAutoShutdownOff turns off the given settings of qemu.conf. libvirt reads that file only when it starts.
func (p *preparation) planAutoShutdownOff(ctx context.Context, settings []string) {
	var lines []string
	for _, name := range settings {
		lines = append(lines, name+` = "none"`)
	}
	daemon := p.kind.guestDaemon()
	turnOff := func(ctx context.Context) error {
		// The check comes first, because a later preparation would take the changed file for the daemon's settings.
		if err := p.checkRestartIsHarmless(ctx); err != nil {
			return err
		}
		if err := p.setLines(libvirtguests.QEMUSettings, lines...); err != nil {
			return err
		}
		if err := p.systemctl(ctx, "try-restart", daemon+".service"); err != nil {
			return err
		}
		if _, err := os.Stat(filepath.Join(p.root(), libvirtguests.QEMUSettingsExtract)); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return p.setLines(libvirtguests.QEMUSettingsExtract, lines...) // ftctl doctor reads this copy.
	}
	p.add(turnOff, "turn off %s in %s and restart %s, because libvirt would stop the guests before they can move",
		text.List(settings), libvirtguests.QEMUSettings, daemon)
	p.affects(ctx, effectNoStartAtBoot, "--no-autostart")
	if slices.Contains(settings, "auto_shutdown_try_save") {
		p.affects(ctx, effectNotSaved)
	}
	p.affects(ctx, effectConsole)
}

// affects adds an effect to the step that was added last. The effect applies to the running guests that virsh list selects with
// the given options, and is left out if there are none.
func (p *preparation) affects(ctx context.Context, effect string, options ...string) {
	names, err := p.virsh(ctx, append([]string{"list", "--name"}, options...)...)
	for i, name := range names {
		names[i] = text.Shell(name)
	}
	if err != nil {
		names = []string{"any running guests, which libvirt could not list"}
	}
	if len(names) > 0 {
		last := &p.steps[len(p.steps)-1]
		last.effects = append(last.effects, effect+": "+strings.Join(names, ", "))
	}
}
