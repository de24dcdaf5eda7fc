package setup

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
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
	NoStart bool // Do not start the agent.
	Witness bool // The host only votes, and has no libvirt.
	// ReplicationAddress is the host's address in a separate replication network, or empty if it has none.
	ReplicationAddress string
	// Separation sets policy.separation when the host creates a cluster. If it is unset, the value in the configuration is
	// kept.
	Separation ft.Level
}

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
	if err := m.checkLibvirtFiles(h); err != nil {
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
	replacesState := len(voters) > 1 // A sole voter keeps the cluster state that it had as a standalone host.
	if err := m.finishSetup(ctx, d, creds, h, "", replacesState); err != nil {
		return err
	}
	m.say("To add the next host:  ftctl cluster invite")
	return nil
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

// ownAddress parses the given address. If that is empty, it returns this machine's first global unicast address.
func ownAddress(given string) (net.IP, error) {
	if given != "" {
		if ip := net.ParseIP(given); ip != nil {
			return ip, nil
		}
		return nil, exit.New(exit.Usage, fmt.Sprintf("%q is not an IP address", given), "")
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP, nil
		}
	}
	return nil, exit.New(exit.Usage, "this host has no address", "give --address")
}

// finishSetup completes the setup of a host whose configuration has been written. It records the cluster ID, writes libvirt's
// files if requested, and starts the service. If replaceState is set, it first moves aside the Raft state from the host's time
// as a standalone host.
func (m *Machine) finishSetup(ctx context.Context, d clusterDir, creds credentials, h Host, cluster ft.ClusterID, replaceState bool) error {
	if err := d.setCluster(cluster); err != nil {
		return err
	}
	if h.Libvirt {
		if err := m.writeLibvirt(creds); err != nil {
			return err
		}
		m.say("libvirt and QEMU find their certificates under /etc/pki.")
		m.sayTLSCommands()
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
	return m.startService(ctx, h.NoStart)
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
		if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}

// Join adds this machine to the cluster that has issued the token.
func (m *Machine) Join(ctx context.Context, t pki.Token, h Host) error {
	if err := m.checkLibvirtFiles(h); err != nil {
		return err
	}
	d := m.dir()
	key, request, err := pki.NewHostKey(ft.HostID(h.Name))
	if err != nil {
		return err
	}
	if m.dryRun("%s would ask to join, and write %s and its keys; a dry run does not check the token", h.Name, d.config) {
		return nil
	}
	welcome, err := pki.Join(ctx, t, pki.Request{Host: ft.HostID(h.Name), CSR: request, Gossip: net.JoinHostPort(h.Address, gossipPort), Version: m.Version})
	if err != nil {
		return err
	}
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
	creds := credentialsOf(pki.Certificate{CA: welcome.CA, Cert: welcome.Cert}, key)
	creds.gossipKey = []byte(welcome.GossipKey)
	if err := d.writeCredentials(creds, edits...); err != nil {
		return err
	}
	m.say("%s is in the cluster of %v, at %s.", h.Name, welcome.Voters, address)
	// A host that joins always replaces its own cluster state.
	if err := m.finishSetup(ctx, d, creds, h, welcome.Cluster, true); err != nil {
		return err
	}
	if h.Witness {
		m.say("A witness helps only if it votes. See:  ftctl voters")
		return nil
	}
	m.say("See:  ftctl status")
	return nil
}
