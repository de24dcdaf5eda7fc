package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// libvirt checks a client's certificate only when the client connects. This file uses virt-admin to make libvirt load new
// certificates, and to close the connections that withdrawn hosts have opened before.

// reloadTimeout limits the wait for libvirt, which may hang.
const reloadTimeout = 10 * time.Second

var (
	// tlsClient matches the ID of a TLS client in the output of virt-admin client-list.
	tlsClient = regexp.MustCompile(`(?m)^\s*(\d+)\s+tls\s`)
	// clientName matches the common name of a client's certificate in the output of virt-admin client-info.
	clientName = regexp.MustCompile(`(?m)^tls_x509_dname\s*: (?:.*,)?CN=([^,\n]*)`)
)

// virtAdmin runs virt-admin with the given arguments, and returns its output.
type virtAdmin func(args ...string) (string, error)

// ReloadLibvirt makes libvirt's running daemons reload their certificates, and then disconnect the given hosts. A failed reload
// is no error, because the agent detects it.
func ReloadLibvirt(ctx context.Context, disconnect []ft.HostID) error {
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	return reloadDaemons(os.DirFS("/"), disconnect, func(args ...string) (string, error) {
		command := exec.CommandContext(ctx, "virt-admin", args...)
		command.Env = append(os.Environ(), "LC_ALL=C")
		output, err := command.Output()
		return string(output), err
	})
}

func reloadDaemons(root fs.FS, disconnect []ft.HostID, run virtAdmin) error {
	// The URI names libvirtd for virtproxyd too, because virt-admin derives the socket from the URI, and both daemons listen on
	// libvirt-admin-sock.
	admin := virtAdmin(func(args ...string) (string, error) {
		return run(slices.Concat([]string{"-c", "libvirtd:///system"}, args)...)
	})
	var errs []error
	for _, daemon := range []string{"libvirtd", "virtproxyd"} {
		if !mayReload(root, daemon) {
			continue
		}
		if _, err := admin("server-update-tls", daemon); err != nil || len(disconnect) == 0 {
			continue
		}
		if err := admin.disconnect(daemon, disconnect); err != nil {
			errs = append(errs, fmt.Errorf("a withdrawn host may be connected to %s until you restart that daemon and repeat this command: %w", daemon, err))
		}
	}
	return errors.Join(errs...)
}

// disconnect closes a daemon's TLS connections from the given hosts. Other connections stay open, because they may carry migrations.
func (admin virtAdmin) disconnect(daemon string, hosts []ft.HostID) error {
	clients, err := admin("client-list", daemon)
	if err != nil {
		return err
	}
	failures := map[string]error{}
	for _, client := range tlsClient.FindAllStringSubmatch(clients, -1) {
		id := client[1]
		info, err := admin("client-info", daemon, id)
		if name := clientName.FindStringSubmatch(info); name != nil && slices.Contains(hosts, ft.HostID(name[1])) {
			_, err = admin("client-disconnect", daemon, id)
		}
		failures[id] = err
	}
	clients, err = admin("client-list", daemon) // A failure does not matter if its client has left meanwhile.
	for _, client := range tlsClient.FindAllStringSubmatch(clients, -1) {
		err = errors.Join(err, failures[client[1]])
	}
	return err
}
