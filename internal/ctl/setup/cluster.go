package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
)

// This file implements ftctl cluster init, ftctl cluster invite and ftctl join. Init creates the certificate authority (CA) on
// the first host. Invite prints a token there, and listens for new hosts. Join presents the token from a new host, and receives
// a certificate, the gossip key and the cluster's settings. Init and Join then write the host's files, and start its agent.

// The ports on which a host accepts gossip and join requests.
const (
	gossipPort = "7946"
	JoinPort   = "7948"
)

// Host describes a host that creates or joins a cluster.
type Host struct {
	Name    string
	Address string // If it is empty, the address is detected.
	Labels  ft.Labels
	Libvirt bool // Also write certificates for libvirt and QEMU.
	NoStart bool // Only write files, and start neither the agent nor anything of libvirt.
	Witness bool // The host only votes, and has no libvirt.
	// LeaveLibvirt is set if the operator does not want libvirt to be prepared.
	LeaveLibvirt bool
	// ReplicationAddress is the host's address in a separate replication network, or empty if it has none.
	ReplicationAddress string
	// Separation sets policy.separation when the host creates a cluster. If it is unset, the value in the configuration is
	// kept.
	Separation ft.Level
}

// needsPreparation reports whether libvirt is to be prepared on the host.
func (h Host) needsPreparation() bool { return !h.Witness && !h.NoStart && !h.LeaveLibvirt }

// edits returns the configuration settings that describe the host.
func (h Host) edits() []config.Edit {
	edits := append(labelEdits(h.Labels), config.Edit{Key: "host.name", Value: config.Text(h.Name)})
	if h.Witness {
		edits = append(edits, config.Edit{Key: "libvirt.driver", Value: config.Text(ft.DriverNone)})
	}
	if h.ReplicationAddress != "" {
		edits = append(edits, config.Edit{Key: "replication.address", Value: config.Text(h.ReplicationAddress)})
	}
	if h.Separation != ft.LevelUnset {
		edits = append(edits, config.Edit{Key: "policy.separation", Value: config.Text(h.Separation.String())})
	}
	return edits
}

// Init creates a cluster with this machine as its first host. If voters is empty, the leader chooses the voters automatically.
func (m *Machine) Init(ctx context.Context, h Host, voters []string) error {
	d := m.dir()
	if err := d.checkNotInCluster(); err != nil {
		return err
	}
	auto := len(voters) == 0
	if auto {
		voters = []string{h.Name}
	}
	if !slices.Contains([]int{1, 2, 3, 5}, len(voters)) {
		return exit.New(exit.Usage, fmt.Sprintf("--voters names %d hosts: want 1, 2, 3 or 5", len(voters)), "")
	}
	address, err := ownAddress(h.Address)
	if err != nil {
		return err
	}
	if h.Separation, err = d.separationFor(h); err != nil {
		return err
	}
	p, err := m.planFor(ctx, h)
	if err != nil {
		return err
	}
	if m.dryRun("%s would be the first host of a new cluster, at %v, with the certificate authority in %s", h.Name, address, d.ca()) {
		return nil
	}
	ca, err := pki.CreateCA(d.ca(), h.Name)
	if err != nil {
		return err
	}
	creds, err := issueCredentials(ca, ft.HostID(h.Name), []net.IP{address})
	if err != nil {
		return err
	}
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // rand.Read never fails.
	creds.gossipKey = keyFile([][]byte{secret})
	edits := append(h.edits(),
		config.Edit{Key: "cluster.voters", Value: config.List(voters)},
		config.Edit{Key: "gossip.advertise", Value: config.Text(net.JoinHostPort(address.String(), gossipPort))})
	if auto {
		edits = append(edits, config.Edit{Key: "cluster.auto_voters", Value: "true"})
	}
	if err := d.writeCredentials(creds, edits...); err != nil {
		return errors.Join(err, os.RemoveAll(d.ca())) // The CA was just created, and nothing uses it yet.
	}
	m.say("%s is the first host of a new cluster, at %v. The certificate authority is in %s. Keep a copy in a safe place.", h.Name, address, d.ca())
	if h.Separation == ft.LevelHost {
		m.say("Each host is its own fault domain.")
	}
	p.creds = creds
	replacesState := len(voters) > 1 // A sole voter keeps the cluster state that it had as a standalone host.
	if err := m.finishSetup(ctx, p, h, "", replacesState); err != nil {
		return err
	}
	m.say("To add the other hosts:  ftctl cluster invite HOST...")
	return nil
}

// separationFor returns the policy.separation that the first host of a cluster writes, or LevelUnset to keep that of its file.
// Without any label, each host is its own fault domain.
func (d clusterDir) separationFor(h Host) (ft.Level, error) {
	c, err := d.configFor(h)
	if err != nil {
		return ft.LevelUnset, err
	}
	level := c.Policy.Separation
	if c.Host.Labels.Domain(c.Host.Name, level) != "" {
		return h.Separation, nil
	}
	if h.Separation != ft.LevelUnset || level != ft.LevelRack {
		return ft.LevelUnset, exit.New(exit.Usage, fmt.Sprintf("separation by %v needs the label of this host", level), fmt.Sprintf("give --%v", level))
	}
	if isUnlabelled(c) {
		return ft.LevelHost, nil
	}
	return ft.LevelUnset, nil
}

// configFor returns the configuration that a host will have, as far as its file and its description determine it.
func (d clusterDir) configFor(h Host) (*config.Config, error) {
	doc, err := d.editedConfig(h.edits()...)
	if err != nil {
		return nil, err
	}
	return config.Parse(d.config, doc)
}

// isUnlabelled reports whether a host has no rack, nor a label of any other level.
func isUnlabelled(c *config.Config) bool {
	return c.Host.Labels.Domain(c.Host.Name, ft.LevelChassis) == ""
}

// Invite prints a join token, and waits until the given number of hosts have joined with it or its lifetime has passed. If
// names is not empty, only hosts with those names may join. listen is the address to listen on. address is the address that the
// hosts connect to; if it is empty, the gossip address is used.
func (m *Machine) Invite(ctx context.Context, lifetime time.Duration, hosts int, names []ft.HostID, listen, address string) error {
	d := m.dir()
	ca, err := openIssuingCA(d, "invite hosts")
	if err != nil {
		return err
	}
	c, gossipKey, ownCert, err := d.ownCredentials()
	if err != nil {
		return err
	}
	if address == "" {
		address, _, _ = net.SplitHostPort(c.Gossip.Advertise)
	}
	ip, err := ownAddress(address)
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", listen)
	if err != nil {
		return fmt.Errorf("invite: %w", err)
	}
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	if m.dryRun("%s could join at %s", phrase.Count(hosts, "host"), net.JoinHostPort(ip.String(), port)) {
		return ln.Close()
	}
	server := &pki.JoinServer{
		CA: ca, Token: pki.NewToken(net.JoinHostPort(ip.String(), port), ca, lifetime),
		Cert: ownCert, Names: names,
		Admit: func(r pki.Request, from net.IP) (pki.Welcome, error) {
			if r.Host == c.Host.Name {
				return pki.Welcome{}, fmt.Errorf("%s is the name of this host: give the new host another name with --name", r.Host)
			}
			hasRacks := !isUnlabelled(c) || withClusterSettings(c).Policy.Separation != ft.LevelHost
			if r.Unlabelled && hasRacks {
				return pki.Welcome{}, pki.ErrNeedsRack
			}
			if err := m.claimName(ctx, ca, r.Host); err != nil {
				return pki.Welcome{}, err
			}
			m.say("%s is joining from %v", r.Host, from)
			voters := c.Cluster.Voters
			if len(voters) == 0 {
				voters = []ft.HostID{c.Host.Name}
			}
			return pki.Welcome{Cluster: m.clusterID(ctx), GossipKey: gossipKey, Join: []string{net.JoinHostPort(ip.String(), gossipPort)}, Voters: voters, Settings: c.Shared()}, nil
		},
	}
	m.say("%s", server.Token)
	m.warn("On the new host, as root:  ftctl join TOKEN   (until %s; waiting, Ctrl-C cancels)", server.Token.Expires.Format("15:04"))
	n, err := server.Serve(ctx, ln, hosts)
	if err != nil {
		return err
	}
	if n < hosts {
		return exit.New(exit.Failed, fmt.Sprintf("the token has expired: %s joined", phrase.Count(n, "host")), "ftctl cluster invite prints a new one")
	}
	return nil
}

// clusterID returns the cluster ID from this host's agent. It returns an empty ID if the agent is not running, or does not know
// the ID yet.
func (m *Machine) clusterID(ctx context.Context) ft.ClusterID {
	c, err := m.Connect()
	if err != nil {
		return ""
	}
	info, err := c.Version(ctx)
	if err != nil {
		return ""
	}
	return info.Cluster
}

// ownCredentials returns the configuration, the content of the gossip key file, and the TLS certificate of a host that is in a
// cluster.
func (d clusterDir) ownCredentials() (*config.Config, string, tls.Certificate, error) {
	fail := func(err error) (*config.Config, string, tls.Certificate, error) {
		return nil, "", tls.Certificate{}, err
	}
	c, err := d.readConfig()
	if err != nil {
		return fail(err)
	}
	s := d.store(c)
	ring, err := gossipKeys(c, s)
	if err != nil {
		return fail(err)
	}
	cert, key, err := s.Identity()
	if err != nil {
		return fail(err)
	}
	ca, err := s.Authorities()
	if err != nil {
		return fail(err)
	}
	pair, err := tls.X509KeyPair(slices.Concat(cert, ca), key)
	return c, string(keyFile(ring)), pair, err
}

// ownAddress parses the given address. If that is empty, it returns this machine's first global unicast address that is
// not on one of libvirt's bridges, which have the same address on every host.
func ownAddress(given string) (net.IP, error) {
	if given != "" {
		if ip := net.ParseIP(given); ip != nil {
			return ip, nil
		}
		return nil, exit.New(exit.Usage, fmt.Sprintf("%q is not an IP address", given), "")
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, nic := range interfaces {
		all, err := nic.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range all {
			if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && !strings.HasPrefix(nic.Name, "virbr") {
				return n.IP, nil
			}
		}
	}
	return nil, exit.New(exit.Usage, "this host has no address", "give --address")
}

// finishSetup completes the setup of a host whose configuration has been written. It records the cluster ID, prepares
// libvirt, and starts the service. If replaceState is set, it first moves aside the Raft state from the host's time as a
// standalone host.
func (m *Machine) finishSetup(ctx context.Context, p *preparation, h Host, cluster ft.ClusterID, replaceState bool) error {
	d := m.dir()
	if err := d.setCluster(cluster); err != nil {
		return err
	}
	if replaceState {
		if err := d.forgetClusterSettings(); err != nil {
			return err
		}
		old, err := d.setAsideRaftDir(time.Now())
		if err != nil {
			return fmt.Errorf("the old cluster state could not be set aside: %w", err)
		}
		if old != "" {
			m.say("The cluster state that this host had before it joined was set aside: %s", old)
		}
	}
	// The host is in the cluster by now, so its agent is started even if the preparation fails.
	prepareErr := p.apply(ctx)
	return cmp.Or(m.startService(ctx, h.NoStart), prepareErr)
}

// startService starts the agent as a systemd service. If noStart is set or m.Start is nil, it only prints the command.
func (m *Machine) startService(ctx context.Context, noStart bool) error {
	const command = "systemctl enable --now ftagent"
	if noStart || m.Start == nil {
		m.say("Now start the agent:  %s", command)
		return nil
	}
	if err := m.Start(ctx); err != nil {
		return fmt.Errorf("%s: %w; see journalctl -u ftagent", command, err)
	}
	m.say("ftagent is running, and starts at boot.")
	return nil
}

// StartService enables the agent's systemd service and restarts it, so that a running agent reads its new configuration.
func StartService(ctx context.Context) error {
	for _, args := range [][]string{{"enable", "ftagent.service"}, {"restart", "ftagent.service"}} {
		if _, err := RunProgram(ctx, "systemctl", args...); err != nil {
			return err
		}
	}
	return nil
}

// Join adds this machine to the cluster that has issued the token. It returns the number of invited hosts that have yet to join.
func (m *Machine) Join(ctx context.Context, t pki.Token, h Host) (awaited int, err error) {
	d := m.dir()
	c, err := d.configFor(h)
	if err != nil {
		return 0, err
	}
	key, request, err := pki.NewHostKey(ft.HostID(h.Name))
	if err != nil {
		return 0, err
	}
	p, err := m.planFor(ctx, h, t.Address)
	if err != nil {
		return 0, err
	}
	if m.dryRun("%s would ask to join, and write %s and its keys; a dry run does not check the token", h.Name, d.config) {
		return 0, nil
	}
	welcome, err := pki.Join(ctx, t, pki.Request{
		Host: ft.HostID(h.Name), CSR: request, Gossip: net.JoinHostPort(h.Address, gossipPort), Version: m.Version, Unlabelled: isUnlabelled(c),
	})
	if errors.Is(err, pki.ErrNeedsRack) {
		return 0, exit.New(exit.Usage, err.Error(), "give --rack; nothing was changed, and the token is still valid")
	}
	if err != nil {
		return 0, err
	}
	p.creds = credentialsOf(pki.Certificate{CA: welcome.CA, Cert: welcome.Cert}, key)
	p.creds.gossipKey = []byte(welcome.GossipKey)
	return welcome.Awaited, m.enter(ctx, p, h, welcome)
}

// enter sets up a host that the cluster has admitted.
func (m *Machine) enter(ctx context.Context, p *preparation, h Host, welcome pki.Welcome) error {
	d := m.dir()
	address := h.Address
	if address == "" {
		address = welcome.Address // Use the address from which the cluster has seen the request.
	}
	edits := append(h.edits(),
		config.Edit{Key: "cluster.join", Value: config.List(welcome.Join)},
		config.Edit{Key: "cluster.voters", Value: config.List(welcome.Voters)},
		config.Edit{Key: "gossip.advertise", Value: config.Text(net.JoinHostPort(address, gossipPort))})
	if shared := config.SharedEdits(welcome.Settings); len(shared) > 0 {
		if _, err := d.editedConfig(shared...); err != nil { // The inviting host may be newer, and have settings that this version rejects.
			m.warn("the cluster's settings were not copied: %v", err)
		} else {
			edits = append(edits, shared...)
		}
	}
	if err := d.writeCredentials(p.creds, edits...); err != nil {
		return err
	}
	m.say("%s has joined the cluster, at %s.", h.Name, address)
	// A host that joins always replaces its own cluster state.
	return m.finishSetup(ctx, p, h, welcome.Cluster, true)
}
