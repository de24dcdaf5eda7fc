package ctl

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/pki"
	"ftagent/internal/wire"
)

func (a *app) caCommand() *cobra.Command {
	c := a.group(&cobra.Command{
		Use:   "ca",
		Short: "Renew the hosts' certificates, or issue one by hand",
		Long: `The cluster's certificate authority (CA) is in ca/ next to the configuration, on the
host where "ftctl cluster init" was run. That host uses it to let others join ("ftctl
cluster invite"), to renew certificates before they expire, and to issue certificate
files for manual installation.`,
		Example: `  ftctl ca renew
  ftctl ca issue host-b --address 10.0.0.12 --out /root/host-b`,
	})
	a.configFlag(c)
	c.AddCommand(a.caRenewCommand(), a.caRotateCommand(), a.caWithdrawCommand(), a.caIssueCommand(), a.caInstallCommand())
	return c
}

func (a *app) caIssueCommand() *cobra.Command {
	var addresses []string
	var out string
	var libvirt bool
	var role string
	c := &cobra.Command{
		Use:   "issue NAME",
		Short: "Issue a key and a certificate for a host, or for a person with a role",
		Long: `Writes a new key and certificate for a host to a directory, together with the CA's
certificate: ca.pem, host.pem and host.key, for the settings in [tls]. With --libvirt it
writes the files of libvirt and QEMU instead, which encrypt migrations:

    OUT/etc/pki/CA/cacert.pem
    OUT/etc/pki/libvirt/servercert.pem, clientcert.pem
    OUT/etc/pki/libvirt/private/serverkey.pem, clientkey.pem
    OUT/etc/pki/qemu/ca-cert.pem, server-cert.pem, server-key.pem
    OUT/etc/pki/qemu/client-cert.pem, client-key.pem

With --role the certificate is for a person or a program that uses "ftctl --host":
ca.pem, NAME.pem and NAME.key. A viewer can only look. An operator can also make and apply
plans, drain, pause and fail over. An admin can do everything.

Run it as root on the host that has the CA. Earlier certificates of NAME become invalid
as soon as the new one is used. libvirt and QEMU accept them until they expire.`,
		Example: `  ftctl ca issue host-b --address 10.0.0.12 --out /root/host-b
  ftctl ca issue host-a --address 10.0.0.11 --libvirt --out /    for this host itself
  ftctl ca issue ann --role operator --out /root/ann             for a person`,
		Args: oneArg("NAME"),
	}
	f := c.Flags()
	f.StringSliceVar(&addresses, "address", nil, "`IP` addresses of the host")
	f.StringVar(&out, "out", ".", "write below this `DIR`")
	f.BoolVar(&libvirt, "libvirt", false, "write the files of libvirt and QEMU")
	f.StringVar(&role, "role", "", "for a person or a program with this `ROLE`: viewer, operator or admin")
	complete(c, "role", []string{"viewer", "operator", "admin"})
	return a.runs(c, func(_ context.Context, args []string) error {
		if role != "" {
			var is wire.Access
			if err := is.UnmarshalText([]byte(role)); err != nil {
				return usage(c, "--role: %v", err)
			}
			if libvirt || len(addresses) > 0 {
				return usage(c, "--address and --libvirt are for hosts, --role is not")
			}
			return a.caIssueRole(args[0], is, out)
		}
		var ips []net.IP
		for _, s := range addresses {
			ip := net.ParseIP(s)
			if ip == nil {
				return usage(c, "--address %q is not an IP address", s)
			}
			ips = append(ips, ip)
		}
		return a.caIssue(ft.HostID(args[0]), ips, out, libvirt)
	})
}

// issuer returns the authority for a new certificate. There is none while it is being replaced: the old one would have to
// stay for that certificate, and not all hosts may trust the new one.
func issuer(d clusterDir) (*pki.CA, error) {
	ca, err := pki.OpenCA(d.ca())
	if err != nil {
		return nil, err
	}
	next, err := ca.Successor()
	if err != nil {
		return nil, err
	}
	if next != nil {
		return nil, &failure{exitRefused, "the CA is being replaced", "finish that with ftctl ca rotate, then issue the certificate"}
	}
	return ca, nil
}

// caIssueRole writes the certificate of a person or a program.
func (a *app) caIssueRole(name string, role wire.Access, out string) error {
	d := newClusterDir(a.o.ConfigFile)
	ca, err := issuer(d)
	if err != nil {
		return err
	}
	d.gid = -1 // the agent does not need the key
	key, request, err := pki.NewKey(ft.HostID(name))
	if err != nil {
		return &failure{exitUsage, err.Error(), ""}
	}
	cert, err := ca.IssueRole(name, role, request)
	if err != nil {
		return &failure{exitUsage, err.Error(), ""}
	}
	return a.writeIssued(d, out, []file{{"ca.pem", cert.CA, false}, {name + ".pem", cert.Cert, false}, {name + ".key", key, true}})
}

func (a *app) writeIssued(d clusterDir, out string, files []file) error {
	for _, f := range files {
		path := filepath.Join(out, f.path)
		if err := d.write(path, f.b, f.secret); err != nil {
			return err
		}
		fmt.Fprintln(a.o.Stdout, path)
	}
	return nil
}

func (a *app) caIssue(host ft.HostID, ips []net.IP, out string, libvirt bool) error {
	d := newClusterDir(a.o.ConfigFile)
	ca, err := issuer(d)
	if err != nil {
		return err
	}
	key, request, err := pki.NewKey(host)
	if err != nil {
		return &failure{exitUsage, err.Error(), ""}
	}
	cert, err := ca.Issue(host, request, ips)
	if err != nil {
		return &failure{exitUsage, err.Error(), ""}
	}
	id := credentials{ca: cert.CA, cert: cert.Cert, key: key}
	files := []file{{"ca.pem", id.ca, false}, {"host.pem", id.cert, false}, {"host.key", id.key, true}}
	if libvirt {
		files, d.gid = libvirtFiles(id), qemuGroup()
	}
	return a.writeIssued(d, out, files)
}
