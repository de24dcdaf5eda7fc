package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"ftagent/internal/config"
)

// lab is the stage with real components. It uses the six hosts of test/lab, which are network namespaces with their own
// libvirt, QEMU processes, agent and relay. The shop is a Linux guest with a web server that stores orders on its disk.
type lab struct {
	scripts string // the path of test/lab
	dir     string // the directory for all files of this lab
	bin     string // the directory that contains ftagent
}

const (
	shopAddress = "10.78.0.100"
	shopURL     = "http://" + shopAddress + "/cgi-bin/orders"
	shopImage   = "/var/lib/libvirt/images/shop.qcow2"
	// builtGuest is the directory in which other labs cache their guests' kernel.
	builtGuest = "/var/cache/ftlab/guest"
)

// runInLab runs the demo on real libvirt and QEMU.
func runInLab(ctx context.Context, out io.Writer, scripts string) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("real libvirt and QEMU need root privileges. Run sudo make lab-demo")
	}
	var l lab
	if l.scripts, err = filepath.Abs(scripts); err != nil {
		return err
	}
	if l.bin, err = beside(""); err != nil {
		return err
	}
	setup := exec.CommandContext(ctx, filepath.Join(l.scripts, "setup"))
	setup.Stdout, setup.Stderr, setup.Cancel = out, out, nil // apt receives Ctrl-C itself, and must not be killed
	if err := setup.Run(); err != nil {
		return fmt.Errorf("install packages: %w", err)
	}
	if l.dir, err = os.MkdirTemp("/run", "ftdemo-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.down(context.WithoutCancel(ctx), out)) }()
	fmt.Fprint(out, "Starting six hosts in three racks. Each host is a network namespace with real libvirt, QEMU and ftagent.\n\n")
	if err := l.up(ctx); err != nil {
		return err
	}
	return story{stage: l, out: out, watch: &watch{}}.tell(ctx, story.protect, story.failOver, story.powerBack, story.move, story.rebalance)
}

// up starts the hosts, the guests of the patent's example and the agents, and builds the shop's initrd.
func (l lab) up(ctx context.Context) error {
	guest := filepath.Join(l.dir, "cache", "guest")
	if err := errors.Join(os.Chmod(l.dir, 0o755), os.MkdirAll(guest, 0o755)); err != nil { // QEMU runs as a different user
		return err
	}
	if _, err := os.Stat(builtGuest + "/key"); err == nil { // reusing a cached kernel saves a download
		if _, err := l.run(ctx, "cp", "-R", builtGuest+"/vmlinuz", builtGuest+"/modules", guest); err != nil {
			return err
		}
	}
	commands := [][]string{{"up"}, {"guests", "swap"}}
	for _, c := range hosts {
		const install = `umask 022 && mkdir -p "$1" && printf %s "$2" >"$1/default" && chmod 755 "$1/default"`
		commands = append(commands, []string{"exec", "host-" + string(c), "sh", "-c", install, "-", config.Default().Promotion.Programs, promotion})
	}
	if err := l.each(ctx, append(commands, []string{"agent", "all", "start"})); err != nil {
		return err
	}
	_, err := l.run(ctx, filepath.Join(l.scripts, "initrd"), "shop", guest)
	return err
}

// down removes the lab. If that fails, it keeps the lab's directory, which the lab script needs for another attempt.
func (l lab) down(ctx context.Context, out io.Writer) error {
	if _, err := l.lab(ctx, "down"); err != nil {
		fmt.Fprintf(out, "The lab was not removed completely. To try again, run: FTLAB_DIR=%s %s/lab down\n", filepath.Join(l.dir, "lab"), l.scripts)
		return err
	}
	if err := os.RemoveAll(l.dir); err != nil {
		return err
	}
	fmt.Fprintln(out, "The hosts and their guests, networks and files have been removed.")
	return nil
}

func (l lab) socket() string { return filepath.Join(l.dir, "lab", "run", "host-f", "ftagent.sock") }

func (l lab) startShop(ctx context.Context) error {
	definition, err := l.run(ctx, filepath.Join(l.scripts, "mkdom"), shop, "--memory", "128", "--serve", shopAddress+"/24",
		"--disk", shopImage+":qcow2", "--initrd", "initrd-shop", "--append", "lab.run=shop,/dev/vda")
	if err != nil {
		return err
	}
	const start = `qemu-img create -q -f qcow2 "$1" 64M && virsh -q pool-refresh default &&
		printf %s "$2" >/run/shop.xml && virsh -q define /run/shop.xml && virsh -q start "$3"`
	if _, err := l.lab(ctx, "exec", shopHost, "sh", "-c", start, "-", shopImage, definition, shop); err != nil {
		return err
	}
	return until(ctx, shop+" to boot", func() error { _, err := l.visit(ctx); return err })
}

func (l lab) buy(ctx context.Context) (all string, err error) {
	for _, order := range []string{"apples", "bread", "cheese"} {
		output, err := l.curl(ctx, "30", "-d", order, shopURL)
		if err != nil {
			return all, err
		}
		all += output
	}
	return all, nil
}

func (l lab) visit(ctx context.Context) (string, error) { return l.curl(ctx, "1", shopURL) }

// curl runs curl on a client in the guests' network. It returns the command line and the response, for display.
func (l lab) curl(ctx context.Context, connectSeconds string, args ...string) (string, error) {
	output, err := l.lab(ctx, append([]string{"client", "curl", "-fsS", "--noproxy", "*", "--connect-timeout", connectSeconds, "--max-time", "30"}, args...)...)
	return fmt.Sprintf("$ curl %s\n%s", strings.Join(args, " "), output), err
}

func (l lab) cut(ctx context.Context) error {
	for _, host := range rackHosts() {
		if _, err := l.lab(ctx, "crash", string(host)); err != nil {
			return err
		}
	}
	return nil
}

// restore boots the hosts of the shop's rack. It starts the instances of the replicated pairs explicitly, because the lab
// defines them without autostart.
func (l lab) restore(ctx context.Context) error {
	const start = `for guest in $(virsh -q list --inactive --name | grep ^vm-); do virsh -q start "$guest" || exit; done`
	var commands [][]string
	for _, h := range rackHosts() {
		host := string(h)
		commands = append(commands, []string{"hostup", host}, []string{"exec", host, "sh", "-c", start}, []string{"agent", host, "start"})
	}
	return l.each(ctx, commands)
}

// each runs the lab script with each list of arguments, and stops at the first failure.
func (l lab) each(ctx context.Context, commands [][]string) error {
	for _, args := range commands {
		if _, err := l.lab(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

func (l lab) lab(ctx context.Context, args ...string) (string, error) {
	return l.run(ctx, filepath.Join(l.scripts, "lab"), args...)
}

// run runs a program and returns its output. The program gets its own process group, for two reasons. Cancelling ctx then kills
// all of its children, so none keeps creating things that down removes. And a second Ctrl-C does not interrupt the commands of
// down.
func (l lab) run(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "FTLAB_DIR="+filepath.Join(l.dir, "lab"), "FTLAB_CACHE="+filepath.Join(l.dir, "cache"),
		"FTLAB_BIN="+l.bin, "FTLAB_SYSTEM=own", "FTLAB_BRAKE_WITHIN="+brakeWithin)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var stderr strings.Builder
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", filepath.Base(program), args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(output), nil
}
