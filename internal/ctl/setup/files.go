package setup

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// This file reads and writes the files that make a host a member of a cluster: its configuration, its certificates and private
// key, the gossip key, and the cluster ID. Each file is written with the narrowest permissions that its readers need.

// clusterDir is the directory in which a host keeps its keys and certificates, which is the directory of its configuration
// file. config is the path of that file.
type clusterDir struct{ dir, config string }

// agentGroup is the Unix group that may read the host's private key.
const agentGroup = "ftagent"

func newClusterDir(file string) clusterDir {
	if abs, err := filepath.Abs(file); err == nil { // The agent runs in another working directory, so the paths must be absolute.
		file = abs
	}
	return clusterDir{dir: filepath.Dir(file), config: file}
}

func (d clusterDir) path(name string) string { return filepath.Join(d.dir, name) }
func (d clusterDir) ca() string              { return d.path("ca") }

// readConfig parses the configuration, and fills in the host's name if it is not set.
func (d clusterDir) readConfig() (*config.Config, error) {
	doc, err := text.ReadFile(d.config)
	if err != nil {
		return nil, err
	}
	c, err := config.Parse(d.config, doc)
	if err != nil {
		return nil, err
	}
	name, _ := os.Hostname() // If there is no hostname, the configuration must contain the name.
	return c, c.NameHost(name)
}

// store returns the credentials that the host currently uses: those in its files, or newer ones that the agent has received.
// Errors are ignored, because the agent logs damaged credentials.
func (d clusterDir) store(c *config.Config) *pki.Store {
	s, _ := pki.OpenStore(c.Host.Name, pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, c.Cluster.DataDir)
	return s
}

// writeFile replaces a file atomically, so that no reader sees partial content. It sets the mode and the group according to
// f.Readers.
func writeFile(f pki.File) error {
	mode := fs.FileMode(0o600)
	gid := -1
	switch f.Readers {
	case pki.Nobody:
	case pki.Agent:
		gid = groupID(agentGroup)
	case pki.QEMU:
		gid = groupID("libvirt-qemu", "qemu", "kvm")
	case pki.Everybody:
		mode = 0o644
	}
	if gid >= 0 {
		mode = 0o640
	}
	if err := makePublicDir(filepath.Dir(f.Path)); err != nil {
		return err
	}
	return atomicfile.Write(f.Path, f.Content, mode, func(f *os.File) error {
		if gid < 0 || os.Geteuid() != 0 {
			return nil
		}
		return f.Chown(0, gid)
	})
}

// makePublicDir creates a directory and its parents with mode 0755, regardless of the umask, so that QEMU and the agent can
// enter them. An existing directory keeps its mode.
func makePublicDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := makePublicDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

// publicFile describes a file that everyone may read.
func publicFile(path string, b []byte) pki.File {
	return pki.File{Path: path, Content: b, Readers: pki.Everybody}
}

// agentFile describes a file that only root and the agent may read.
func agentFile(path string, b []byte) pki.File {
	return pki.File{Path: path, Content: b, Readers: pki.Agent}
}

// underDir returns the files with dir prepended to their paths.
func underDir(dir string, files []pki.File) (all []pki.File) {
	for _, f := range files {
		f.Path = filepath.Join(dir, f.Path)
		all = append(all, f)
	}
	return all
}

// checkNotInCluster returns an error if the configuration shows that this host is already in a cluster.
func (d clusterDir) checkNotInCluster() error {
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
		return exit.New(exit.Refused, fmt.Sprintf("%s says that this host is already in a cluster", d.config), "if ftctl hosts shows the right cluster, you are done; to leave it, remove [tls], gossip.key_file and cluster.join from the file, and stop ftagent")
	}
	return nil
}

// credentials are the certificates and keys that a host needs to communicate with the other hosts.
type credentials struct {
	pki.Credentials
	gossipKey []byte
}

// credentialsOf combines a host's private key with the certificates that were issued for it.
func credentialsOf(c pki.Certificate, key []byte) credentials {
	id := pki.Credentials{CA: c.CA, Key: key}
	id.Cert, id.QEMUCert = pki.Split(c.Cert)
	return credentials{Credentials: id}
}

// agentFiles returns the files for the settings in [tls].
func (creds credentials) agentFiles() []pki.File {
	return []pki.File{publicFile("ca.pem", creds.CA), publicFile("host.pem", creds.Cert), agentFile("host.key", creds.Key)}
}

// editedConfig returns the content of the configuration file with the edits applied. It writes nothing.
func (d clusterDir) editedConfig(edits ...config.Edit) ([]byte, error) {
	doc, err := text.ReadFile(d.config)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return config.Write(d.config, doc, edits...)
}

// writeCredentials writes a host's credentials, and then the configuration with their paths and the given edits. The
// configuration is written last, because the other files have no effect until it refers to them.
func (d clusterDir) writeCredentials(creds credentials, edits ...config.Edit) error {
	edits = append([]config.Edit{
		{Key: "gossip.key_file", Value: config.Text(d.path("gossip.key"))},
		{Key: "tls.ca", Value: config.Text(d.path("ca.pem"))},
		{Key: "tls.cert", Value: config.Text(d.path("host.pem"))},
		{Key: "tls.key", Value: config.Text(d.path("host.key"))},
	}, edits...)
	doc, err := d.editedConfig(edits...)
	if err != nil {
		return err
	}
	for _, f := range underDir(d.dir, append(creds.agentFiles(), agentFile("gossip.key", creds.gossipKey))) {
		if err := writeFile(f); err != nil {
			return err
		}
	}
	return writeFile(agentFile(d.config, doc))
}

// setCluster records the cluster ID, so that the agent follows only that cluster's leader. If id is empty, it only removes the
// old ID, and the agent adopts the ID of the cluster in which it finds itself. The file is world-readable. setCluster does not
// create the data directory, which the agent creates itself.
func (d clusterDir) setCluster(id ft.ClusterID) error {
	c, err := d.readConfig()
	if err != nil {
		return err
	}
	dir := c.Cluster.DataDir
	path := filepath.Join(dir, "cluster")
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(dir); err != nil || id == "" {
		return nil //nolint:nilerr // the agent will learn the ID from its leader
	}
	return writeFile(publicFile(path, []byte(id+"\n")))
}

// setAsideRaftDir renames the Raft directory that the host used while it was standalone. That state lists other voters than the
// cluster's, and the agent would refuse to start with it. Nothing is deleted. It returns the new path, or an empty string if
// there was no such directory.
func (d clusterDir) setAsideRaftDir(now time.Time) (string, error) {
	c, err := d.readConfig()
	if err != nil {
		return "", err
	}
	raftDir := filepath.Join(c.Cluster.DataDir, "raft")
	to := raftDir + ".alone-" + now.UTC().Format("20060102T150405Z")
	err = os.Rename(raftDir, to)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return to, err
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

// groupID returns the ID of the first of the groups that exists, or -1 if none does.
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

// gossipKeys returns the gossip keys that this host currently uses.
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
