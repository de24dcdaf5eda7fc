package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// check finds settings that are valid individually but not in combination, and adds them to errs. It runs after the whole file
// is decoded. The checks skip settings that already have a mistake, so that one error is not reported twice. The functions
// further down that take a string each validate a single value while it is decoded.
func (c *Config) check(errs *mistakes) {
	c.checkTLS(errs)
	c.checkVoters(errs)
	c.checkExposure(errs)
	c.checkFailover(errs)
	if c.webUIIsUnprotected() {
		errs.add("page.bind", "the web UI would be open to other machines: set page.token_file and [tls], or use 127.0.0.1")
	}
	w := c.Policy.Weights
	if w == (ft.Weights{}) && !errs.hasMistakeAt("policy.weights.cpu", "policy.weights.memory", "policy.weights.disk", "policy.weights.nic") {
		errs.add("policy.weights.cpu", "all weights are 0: at least one must be greater than 0")
	}
	if c.Migration.Connections > 1 {
		switch {
		case c.Migration.PostCopy:
			errs.add("migration.connections", "QEMU cannot use post-copy with parallel connections: use connections = 1, or post_copy = false")
		case c.migratesOverRDMA():
			errs.add("migration.connections", "QEMU supports only one connection over rdma: use a tcp libvirt.migrate_uri, or connections = 1")
		}
	}
	if c.EncryptsMigrations() && c.migratesOverRDMA() {
		errs.add("migration.tls", "QEMU cannot encrypt over rdma: use a tcp libvirt.migrate_uri, or migration.tls = false")
	}
}

// webUIIsUnprotected reports whether other machines could reach the web UI although it has no password or no TLS.
func (c *Config) webUIIsUnprotected() bool {
	if c.Page.Bind == "" || c.Page.Local() {
		return false
	}
	return c.Page.TokenFile == "" || !c.TLS.On()
}

// checkTLS requires all three files or none.
func (c *Config) checkTLS(errs *mistakes) {
	files := []struct{ key, path string }{{"tls.ca", c.TLS.CA}, {"tls.cert", c.TLS.Cert}, {"tls.key", c.TLS.Key}}
	var set, missing []string
	for _, f := range files {
		if f.path != "" || errs.hasMistakeAt(f.key) {
			set = append(set, f.key)
		} else {
			missing = append(missing, f.key)
		}
	}
	if len(set) > 0 && len(missing) > 0 {
		errs.add(set[0], "%s missing: mutual TLS needs ca, cert and key", strings.Join(missing, " and "))
	}
}

func (c *Config) checkVoters(errs *mistakes) {
	if errs.hasMistakeAt("cluster.voters", "cluster.join") {
		return
	}
	n := len(c.Cluster.Voters)
	switch {
	case n == 0 && len(c.Cluster.Join) > 0:
		errs.add("cluster.join", "there are no voters: list 1, 2, 3 or 5 hosts in cluster.voters, and use the same list on every host")
	case n > 3 && n != 5:
		errs.add("cluster.voters", "%d voters: list 1, 2, 3 or 5 hosts", n)
	case n > 1 && !c.TLS.On() && !errs.hasMistakeAt("tls.ca", "tls.cert", "tls.key"):
		errs.add("cluster.voters", "%d voters cannot trust each other without mutual TLS: set ca, cert and key in [tls]", n)
	}
}

// checkExposure reports a mistake if the API or gossip would listen on the network without encryption, or if gossip is confined
// to loopback although cluster.join lists remote hosts. It stays quiet about settings that already have a mistake.
func (c *Config) checkExposure(errs *mistakes) {
	tlsKnown := c.TLS.On() || !errs.hasMistakeAt("tls.ca", "tls.cert", "tls.key")
	if !tlsKnown {
		return
	}
	requireLoopback := func(key, addr, missing string) {
		if missing != "" && !errs.hasMistakeAt(key) && !isLoopback(addr) {
			errs.add(key, "%q is open to the network without protection: set %s, or use 127.0.0.1", addr, missing)
		}
	}
	var missing string // the settings that encryption still needs
	if !c.TLS.On() {
		missing = "ca, cert and key in [tls]"
	}
	requireLoopback("api.bind", c.API.Bind, missing)
	if c.Gossip.KeyFile == "" && !errs.hasMistakeAt("gossip.key_file") {
		if missing != "" {
			missing = " and " + missing
		}
		missing = "gossip.key_file" + missing
	}
	requireLoopback("gossip.bind", c.Gossip.Bind, missing)
	if missing == "" || !isLoopback(c.Gossip.Bind) || errs.hasMistakeAt("gossip.bind", "cluster.join") {
		return
	}
	for _, j := range c.Cluster.Join {
		if host, _, _ := net.SplitHostPort(j); isAddress(host) && !isLoopback(j) {
			errs.add("cluster.join", "%q cannot be reached while gossip is limited to loopback: set %s", j, missing)
			return
		}
	}
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

func isLoopback(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.Unmap().IsLoopback()
}

// checkBind accepts an IP address or localhost, with a port, which may be 0.
func checkBind(s string) error {
	host, err := checkHostPort(s, 0)
	if err != nil {
		return err
	}
	if host != "localhost" && !isAddress(host) {
		return fmt.Errorf("%q: %q is not an IP address to listen on", s, host)
	}
	return nil
}

// checkGossip accepts an address that other hosts can use for gossip. Unlike checkTarget it rejects host names other than
// localhost, because gossip does not resolve names.
func checkGossip(s string) error {
	err := checkTarget(s)
	if host, _, _ := net.SplitHostPort(s); err == nil && host != "localhost" && !isAddress(host) {
		return fmt.Errorf("%q: %q is not an IP address, and gossip does not resolve names", s, host)
	}
	return err
}

// checkTarget accepts an address or name with a port to which other hosts can connect.
func checkTarget(s string) error {
	host, err := checkHostPort(s, 1)
	if err != nil {
		return err
	}
	if a, err := netip.ParseAddr(host); err == nil {
		if a.IsUnspecified() {
			return fmt.Errorf("%q: other hosts cannot connect to %s", s, host)
		}
		return nil
	}
	if !dnsRE.MatchString(host) {
		return fmt.Errorf("%q: %q is neither an IP address nor a host name", s, host)
	}
	return nil
}

func checkDNSName(s string) error {
	if !dnsRE.MatchString(s) {
		return fmt.Errorf("%q is not a host name: write it without scheme and port", s)
	}
	return nil
}

var (
	dnsRE       = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,252})$`)
	groupNameRE = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$`)
)

// checkHostPort returns the host of a host:port address. The port must be at least minPort.
func checkHostPort(s string, minPort uint64) (host string, err error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		if !strings.HasSuffix(err.Error(), "missing port in address") {
			return "", fmt.Errorf("%q is not host:port", s)
		}
		return "", fmt.Errorf("%q has no port: write host:port", s)
	}
	if host == "" {
		return "", fmt.Errorf("%q has no host: write host:port", s)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n < minPort {
		return "", fmt.Errorf("%q: %q is not a port: want %d to 65535", s, port, minPort)
	}
	return host, nil
}

// checkPath accepts an absolute path. A relative one would depend on the agent's working directory.
func checkPath(s string) error {
	switch {
	case s == "":
		return errors.New("path is empty: omit the key instead")
	case !path.IsAbs(s):
		return fmt.Errorf("%q is not an absolute path", s)
	case path.Clean(s) == "/", strings.ContainsRune(s, 0):
		return fmt.Errorf("%q cannot be used as a path here", s)
	}
	return nil
}

// checkInterface accepts the same names as Linux (dev_valid_name).
func checkInterface(s string) error {
	validLength := s != "" && len(s) <= 15
	isDots := s == "." || s == ".."
	if !validLength || isDots || strings.ContainsAny(s, "/: \t\n\v\f\r\x00") {
		return fmt.Errorf("%q is not a valid network interface name", s)
	}
	return nil
}

func checkGroupName(s string) error {
	if !groupNameRE.MatchString(s) {
		return fmt.Errorf("%q is not a valid group name", s)
	}
	return nil
}

func checkMigrationURI(s string) error {
	u, err := parseURI(s)
	if err != nil {
		return err
	}
	isQEMU := u.Scheme == "qemu" || strings.HasPrefix(u.Scheme, "qemu+")
	if !isQEMU || u.Host == "" {
		return fmt.Errorf("%q is not a remote libvirt URI: use a value like %q", s, "qemu+tls://{host}/system")
	}
	return nil
}

func checkMigrateURI(s string) error {
	u, err := parseURI(s)
	if err != nil {
		return err
	}
	supported := u.Scheme == "tcp" || u.Scheme == "rdma"
	if !supported || u.Host == "" {
		return fmt.Errorf("%q is not a migration URI: use a value like %q", s, "tcp://{host}")
	}
	return nil
}

// parseURI parses a URI that may contain the placeholder {host}. Any other use of braces is an error.
func parseURI(s string) (*url.URL, error) {
	u, err := url.Parse(strings.ReplaceAll(s, hostPlaceholder, "h"))
	if err != nil {
		return nil, fmt.Errorf("%q is not a URI", s)
	}
	if strings.ContainsAny(s, "{}") && strings.ContainsAny(strings.ReplaceAll(s, hostPlaceholder, ""), "{}") {
		return nil, fmt.Errorf("%q: only {host} is replaced", s)
	}
	return u, nil
}
