package setup

import (
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"ftagent/internal/atomicfile"
	"ftagent/internal/config"
	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/pki"
	"ftagent/internal/text"
)

// clusterDir is where a host keeps the files of its cluster, by default the directory of its configuration.
type clusterDir struct {
	dir, config string
	gid         int // of the agent's group; -1: there is none, and only root can read
}

// agentGroup may read the host's own key.
const agentGroup = "ftagent"

func newClusterDir(file string) clusterDir {
	if abs, err := filepath.Abs(file); err == nil { // the agent starts in another directory, so the paths must be absolute
		file = abs
	}
	return clusterDir{dir: filepath.Dir(file), config: file, gid: groupID(agentGroup)}
}

func (d clusterDir) path(name string) string { return filepath.Join(d.dir, name) }
func (d clusterDir) ca() string              { return d.path("ca") }

// read returns the configuration, with the host's name.
func (d clusterDir) read() (*config.Config, error) {
	doc, err := text.ReadFile(d.config)
	if err != nil {
		return nil, err
	}
	c, err := config.Parse(d.config, doc)
	if err != nil {
		return nil, err
	}
	name, _ := os.Hostname() // without one, the configuration must have the name
	return c, c.NameHost(name)
}

// store returns the credentials that the host uses now: from its files, or newer ones that the agent has received. If
// they are damaged, the agent logs it.
func (d clusterDir) store(c *config.Config) *pki.Store {
	s, _ := pki.OpenStore(c.Host.Name, pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, c.Cluster.DataDir)
	return s
}

// write replaces a file atomically, so that nobody reads half of it. Secret files are readable only by root and the
// agent.
func (d clusterDir) write(path string, b []byte, secret bool) error {
	mode := fs.FileMode(0o644)
	if secret {
		mode = 0o640
		if d.gid < 0 {
			mode = 0o600
		}
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, b, mode, func(f *os.File) error {
		if !secret || d.gid < 0 || os.Geteuid() != 0 {
			return nil
		}
		return f.Chown(0, d.gid)
	})
}

// free returns an error if this host is in a cluster already.
func (d clusterDir) free() error {
	b, err := text.ReadFile(d.config)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	c, err := config.Parse(d.config, b)
	if err != nil {
		return exit.New(exit.Usage, err.Error(), "correct the file first: ftagent validate")
	}
	if c.TLS.On() || c.Gossip.KeyFile != "" || len(c.Cluster.Join) > 0 {
		return exit.New(exit.Refused, fmt.Sprintf("%s says that this host is in a cluster already", d.config), "to leave that cluster, remove [tls], gossip.key_file and cluster.join from the file, and stop ftagent")
	}
	return nil
}

// credentials are what a host needs to talk to the others.
type credentials struct {
	ca, cert, key, gossipKey []byte
}

// edited returns the configuration with some settings changed.
func (d clusterDir) edited(edits ...config.Edit) ([]byte, error) {
	doc, err := text.ReadFile(d.config)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return config.Write(d.config, doc, edits...)
}

// settle writes a host's credentials and their settings. The configuration comes last, because nothing is used without
// it.
func (d clusterDir) settle(id credentials, edits ...config.Edit) error {
	edits = append([]config.Edit{
		{Key: "gossip.key_file", Value: config.Text(d.path("gossip.key"))},
		{Key: "tls.ca", Value: config.Text(d.path("ca.pem"))},
		{Key: "tls.cert", Value: config.Text(d.path("host.pem"))},
		{Key: "tls.key", Value: config.Text(d.path("host.key"))},
	}, edits...)
	doc, err := d.edited(edits...)
	if err != nil {
		return err
	}
	for _, f := range []file{{"ca.pem", id.ca, false}, {"host.pem", id.cert, false}, {"host.key", id.key, true}, {"gossip.key", id.gossipKey, true}} {
		if err := d.write(d.path(f.path), f.b, f.secret); err != nil {
			return err
		}
	}
	return d.write(d.config, doc, true)
}

// setCluster makes the agent follow only the leader of this cluster; empty: of the cluster in which it finds itself.
// The file is public, and the agent creates its own directory.
func (d clusterDir) setCluster(id ft.ClusterID) error {
	c, err := d.read()
	if err != nil {
		return err
	}
	dir := c.Cluster.DataDir
	path := filepath.Join(dir, "cluster")
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(dir); err != nil || id == "" {
		return nil //nolint:nilerr // there is none yet: the agent learns it from its leader
	}
	return d.write(path, []byte(id+"\n"), false)
}

// setAside moves away the ledger from when the host was standalone. It names other voters than the cluster's, and the agent
// would not start with it. Nothing is deleted. It returns the new path, or "" if there was no ledger.
func (d clusterDir) setAside(now time.Time) (string, error) {
	c, err := d.read()
	if err != nil {
		return "", err
	}
	ledger := filepath.Join(c.Cluster.DataDir, "raft")
	to := ledger + ".alone-" + now.UTC().Format("20060102T150405Z")
	err = os.Rename(ledger, to)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return to, err
}

// file is a file to write. Secret files are readable only by root and a group.
type file struct {
	path   string
	b      []byte
	secret bool
}

// libvirtFiles are the files in which libvirt and QEMU expect their credentials, relative to the root.
func libvirtFiles(id credentials) []file {
	files := []file{{"etc/pki/CA/cacert.pem", id.ca, false}, {"etc/pki/qemu/ca-cert.pem", id.ca, false}}
	for _, end := range []string{"server", "client"} {
		files = append(files,
			file{"etc/pki/libvirt/" + end + "cert.pem", id.cert, false},
			file{"etc/pki/libvirt/private/" + end + "key.pem", id.key, true},
			file{"etc/pki/qemu/" + end + "-cert.pem", id.cert, false},
			file{"etc/pki/qemu/" + end + "-key.pem", id.key, true})
	}
	return files
}

// ffdhe2048 is the Diffie-Hellman group of that name from RFC 7919.
//
//go:embed dh-params.pem
var ffdhe2048 []byte

// dhParams saves each QEMU that starts a TLS server the search for a prime of its own. That can take seconds, and a guest's writes
// wait for it when its replica is restarted.
var dhParams = file{"etc/pki/qemu/dh-params.pem", ffdhe2048, false}

// writeLibvirt writes the files of libvirt and QEMU. It keeps Diffie-Hellman parameters that are there.
func (m *Machine) writeLibvirt(d clusterDir, id credentials) error {
	d.gid = qemuGroup()
	files := libvirtFiles(id)
	if _, err := os.Stat(filepath.Join("/", m.Root, dhParams.path)); errors.Is(err, fs.ErrNotExist) {
		files = append(files, dhParams)
	}
	for _, f := range files {
		if err := d.write(filepath.Join("/", m.Root, f.path), f.b, f.secret); err != nil {
			return err
		}
	}
	return nil
}

// libvirtFree returns an error if --libvirt would replace certificates or keys that are not from a cluster's authority.
// It asks before anything is changed, and before the token is used.
func (m *Machine) libvirtFree(h Host) error {
	if !h.Libvirt {
		return nil
	}
	ours := false // the certificate, and so its key, which is the next file
	for _, f := range libvirtFiles(credentials{}) {
		path := filepath.Join("/", m.Root, f.path)
		b, err := text.ReadFile(path)
		if !f.secret {
			ours = err == nil && pki.IsOurs(b)
		}
		if errors.Is(err, fs.ErrNotExist) || err == nil && ours {
			continue
		}
		if err != nil {
			return err
		}
		return exit.New(exit.Refused, fmt.Sprintf("%s is not from ftagent: --libvirt would replace it", path),
			"leave out --libvirt to keep your own certificates, or move them out of /etc/pki first")

	}
	return nil
}

// labelEdits returns the settings for a host's labels.
func labelEdits(l ft.Labels) []config.Edit {
	var out []config.Edit
	for _, e := range []config.Edit{
		{Key: "host.labels.datacenter", Value: l.Datacenter},
		{Key: "host.labels.pod", Value: l.Pod},
		{Key: "host.labels.rack", Value: l.Rack},
		{Key: "host.labels.chassis", Value: l.Chassis},
	} {
		if e.Value != "" {
			out = append(out, config.Edit{Key: e.Key, Value: config.Text(e.Value)})
		}
	}
	for _, key := range l.More.Keys() {
		out = append(out, config.Edit{Key: "host.labels." + key, Value: config.List(l.More.Values(key))})
	}
	return out
}

// qemuGroup returns the group that QEMU runs as, so that QEMU can read its keys; -1 if there is none.
func qemuGroup() int { return groupID("libvirt-qemu", "qemu", "kvm") }

// groupID returns the id of the first of these groups that exists; -1 if none does.
func groupID(names ...string) int {
	for _, name := range names {
		if g, err := user.LookupGroup(name); err == nil {
			if n, err := strconv.Atoi(g.Gid); err == nil {
				return n
			}
		}
	}
	return -1
}

// gossipKeys returns the keys that this host uses.
func gossipKeys(c *config.Config, s *pki.Store) ([][]byte, error) {
	b, err := text.ReadFile(c.Gossip.KeyFile)
	var keys [][]byte
	if err == nil {
		keys, err = config.Keyring(b)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip.key_file: %w", err)
	}
	return s.Ring(keys).Keys, nil
}

// keyFile returns the content of gossip.key_file for these keys.
func keyFile(keys [][]byte) []byte {
	var b []byte
	for _, k := range keys {
		b = append(base64.StdEncoding.AppendEncode(b, k), '\n')
	}
	return b
}
