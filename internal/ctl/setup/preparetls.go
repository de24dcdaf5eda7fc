package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
)

// These steps of a preparation let the other hosts connect to libvirt.

// keyState says which certificates libvirt has once the steps have run.
type keyState int

const (
	keysUnusable keyState = iota // The certificates are missing, or are the owner's.
	keysPresent                  // ftagent's certificates are installed.
	keysNew                      // A step installs ftagent's certificates, which a running daemon has not loaded.
)

// clientPolicy matches the settings of a libvirt daemon that change which TLS clients it accepts.
var clientPolicy = regexp.MustCompile(`(?m)^\s*(tls_no_verify_certificate\s*=\s*[1-9]|tls_allowed_dn_list\s*=)`)

// planCertificates calls planKeys, unless the owner has set up TLS for libvirt. In that case the TLS socket is not opened either,
// because it gives root's access to libvirt to every client that the owner's setup accepts.
func (p *preparation) planCertificates(planKeys func() keyState) (keyState, error) {
	file, err := p.ownersLibvirtFile()
	if err != nil {
		return keysUnusable, err
	}
	conf := "etc/libvirt/" + p.kind.tlsDaemon() + ".conf"
	settings, err := fs.ReadFile(os.DirFS(p.root()), conf)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return keysUnusable, err
	}
	if namesOtherTLSFiles(settings) || clientPolicy.Match(settings) {
		file = "/" + conf
	}
	if file == "" {
		return planKeys(), nil
	}
	p.advise(`set up certificates and %s, because %s is your own; see "Use your own certificates for libvirt" in setup.md`, p.kind.tlsSocket(), file)
	return keysUnusable, nil
}

func (p *preparation) addKeys() {
	p.add(func(context.Context) error { return p.writeLibvirt(p.creds) }, "install keys and certificates for libvirt and QEMU in /etc/pki")
}

// planMissingKeys installs the keys on a host that has joined without them. The agent has a certificate for QEMU only after a
// renewal.
func (p *preparation) planMissingKeys() keyState {
	cert, _ := pki.LibvirtFiles("server")
	if _, err := fs.Stat(os.DirFS(p.root()), cert); err == nil {
		return keysPresent
	}
	if p.creds.QEMUCert == nil {
		p.advise("libvirt has no certificate, so run ftctl ca renew on the host that has the CA, and then %s here", prepareCommand)
		return keysUnusable
	}
	p.addKeys()
	return keysNew
}

// planDriverSockets starts the sockets of the modular daemons, which a new installation enables but does not start.
func (p *preparation) planDriverSockets(ctx context.Context) error {
	if p.kind != modular {
		return nil
	}
	var sockets []string
	for _, driver := range []string{"qemu", "storage", "network", "secret", "nodedev", "nwfilter"} {
		name := "virt" + driver + "d.socket"
		socket, err := p.unit(ctx, name)
		if err != nil {
			return err
		}
		if socket.isUsable && !socket.isOn() {
			sockets = append(sockets, name)
		}
	}
	if len(sockets) > 0 {
		enable := append([]string{"enable", "--now"}, sockets...)
		p.add(func(ctx context.Context) error { return p.systemctl(ctx, enable...) }, "enable %s", strings.Join(sockets, ", "))
	}
	return nil
}

// planTLSSocket makes libvirt listen for the other hosts.
func (p *preparation) planTLSSocket(ctx context.Context, keys keyState) error {
	if keys == keysUnusable {
		return nil
	}
	name := p.kind.tlsSocket()
	socket, err := p.unit(ctx, name)
	if err != nil {
		return err
	}
	local, err := p.unit(ctx, p.kind.tlsDaemon()+".socket")
	switch {
	case err != nil:
		return err
	case !socket.isUsable || !local.isUsable:
		p.advise("let %s listen for TLS on port 16514, because its systemd sockets are masked or not installed", p.kind.tlsDaemon())
	case keys == keysNew || !socket.isActive:
		p.add(p.restartWithTLS, "enable %s (port 16514, for holders of the cluster's certificates), and restart %s", name, p.kind.tlsDaemon())
		if p.kind != modular { // virtproxyd serves only remote clients.
			p.affects(ctx, effectConsole)
		}
	case !socket.isEnabled:
		p.add(func(ctx context.Context) error { return p.systemctl(ctx, "enable", name) }, "enable %s at boot", name)
	}
	return nil
}

// restartWithTLS restarts the daemon with its TLS socket and all the sockets that it had. systemd refuses to add a socket to a
// running service. The sockets are stopped first, because a client would otherwise start the service again too early.
// If the daemon does not start with the TLS socket, it is started without.
func (p *preparation) restartWithTLS(ctx context.Context) error {
	if err := p.checkRestartIsHarmless(ctx); err != nil {
		return err
	}
	daemon, tlsSocket := p.kind.tlsDaemon(), p.kind.tlsSocket()
	service := daemon + ".service"
	var others []string
	for _, suffix := range []string{"", "-ro", "-admin", "-tcp"} {
		name := daemon + suffix + ".socket"
		socket, err := p.unit(ctx, name)
		if err != nil {
			return err
		}
		if socket.isActive {
			others = append(others, name)
		}
	}
	restart := func(sockets ...string) error {
		return errors.Join(
			p.systemctl(ctx, slices.Concat([]string{"stop", tlsSocket}, others)...),
			p.systemctl(ctx, "stop", service),
			p.systemctl(ctx, slices.Concat([]string{"start"}, sockets, []string{service})...))
	}
	if err := restart(append([]string{tlsSocket}, others...)...); err != nil {
		_ = p.systemctl(ctx, "reset-failed", service) // If the failed starts still count, the next command reports it.
		return errors.Join(err, restart(others...))
	}
	return p.systemctl(ctx, "enable", tlsSocket)
}

// noJob matches the output of virsh domjobinfo for a guest without a job.
var noJob = regexp.MustCompile(`^Job type:\s+None$`)

// checkRestartIsHarmless returns an error if a restart of the daemon could abort a guest's migration, save, dump or backup, or if it
// would lose an ephemeral secret, without which a guest could not start again.
func (p *preparation) checkRestartIsHarmless(ctx context.Context) error {
	service, err := p.unit(ctx, p.kind.guestDaemon()+".service")
	if err != nil || !service.isActive {
		return err
	}
	guests, err := p.virsh(ctx, "list", "--name")
	if err != nil {
		return err
	}
	for _, guest := range guests {
		job, err := p.virsh(ctx, "domjobinfo", "--domain", guest)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(job, noJob.MatchString) {
			return fmt.Errorf("a restart of libvirt would abort a job of %s; wait until %s shows none", guest, text.Command("virsh domjobinfo", guest))
		}
	}
	if p.kind == modular { // virtsecretd has the secrets, and is not restarted.
		return nil
	}
	secrets, err := p.virsh(ctx, "secret-list", "--ephemeral")
	if err == nil && len(secrets) > 0 {
		return errors.New("a restart of libvirtd would lose the secrets that virsh secret-list --ephemeral shows; undefine them, and define them again afterwards")
	}
	return err
}

// adviseOnFirewall names the command that opens the ports, if a firewall is active and does not allow ftagent's services.
func (p *preparation) adviseOnFirewall(ctx context.Context) {
	// Both programs fail or print nothing if their firewall is off or not installed.
	services, err := p.Run(ctx, "firewall-cmd", "--list-services")
	if err == nil && !strings.Contains(services, "ftagent-migration") {
		p.advise("open the firewall with firewall-cmd --permanent --add-service=ftagent --add-service=ftagent-migration && firewall-cmd --reload")
	}
	rules, _ := p.Run(ctx, "ufw", "status")
	if strings.HasPrefix(rules, "Status: active") && !strings.Contains(rules, "ftagent migration") {
		p.advise(`open the firewall with ufw allow ftagent && ufw allow "ftagent migration"`)
	}
}
