package api

import (
	"context"
	"net"
	"net/http"
	"strings"
	"time"
	"unicode"

	"ftagent/internal/ft"
)

// This file determines the name under which an operator's request is recorded in the audit log and in the ledger (the
// replicated cluster state). It combines the name that the connection proves with the name that the client claims. It also
// stores facts about each connection in its context.

// operatorNameMax limits the length of an operator's name, which appears in many lines of output.
const operatorNameMax = 100

// certificatePrefix starts the name of an operator who is identified by a certificate.
const certificatePrefix = "certificate "

// authenticatedName returns the authenticated name of the operator, or an empty string if there is none. On the unix socket, the name is
// USER@HOST with the user that the kernel reports. Over TLS, it comes from the certificate. For a forwarded request, it is the
// name that the forwarding agent has authenticated.
func (c caller) authenticatedName(r *http.Request, thisHost ft.HostID) string {
	if c.forwardedBy != "" {
		if who := oneLine(r.Header.Get(headerOperator)); who != "" {
			return who
		}
	}
	if p := peerFrom(r.Context()); p != nil {
		return p.name + "@" + string(thisHost)
	}
	if c.tls {
		names := c.cert.DNSNames
		if cn := c.cert.Subject.CommonName; len(names) == 0 && cn != "" {
			names = []string{cn}
		}
		return oneLine(certificatePrefix + strings.Join(names, ", "))
	}
	return ""
}

// authorName returns the name that the ledger records as the author of a request. claimed is the unverified name in the request.
//
// Root may claim any user name, so that the user behind sudo is recorded. The holder of a host's certificate may claim any user
// of that host. For other certificates, both names are recorded. If the caller is not authenticated, the claimed name is used.
func (c caller) authorName(claimed string) string {
	claimed = oneLine(claimed)
	name, host, _ := strings.Cut(claimed, "@")
	rootHost, isRoot := strings.CutPrefix(c.operatorName, "root@")
	cert, isCert := strings.CutPrefix(c.operatorName, certificatePrefix)
	switch {
	case c.operatorName == "" && claimed == "":
		return "unknown"
	case c.operatorName == "":
		return claimed
	case isRoot && strings.HasSuffix(name, " "+rootHost): // It already names the host, as "the shutdown of host-a" does.
		return name
	case isRoot && name != "":
		return name + "@" + rootHost
	case isCert && name != "" && host == cert:
		return claimed
	case isCert && claimed != "":
		return claimed + " (" + c.operatorName + ")"
	}
	return c.operatorName
}

// oneLine removes unprintable characters from an untrusted name, and truncates it to operatorNameMax bytes.
func oneLine(s string) string {
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, s)
	return s[:min(len(s), operatorNameMax)]
}

type userKey struct{}

type acceptedAtKey struct{}

// withConnInfo adds the time at which a connection was accepted to its context. For the unix socket, it also adds the connecting
// user.
func withConnInfo(ctx context.Context, conn net.Conn) context.Context {
	return withUser(context.WithValue(ctx, acceptedAtKey{}, time.Now()), conn)
}

// isConnExpired reports whether a connection is older than connMaxAge. It must then be closed, because certificates are checked only
// during the handshake.
func isConnExpired(ctx context.Context) bool {
	since, ok := ctx.Value(acceptedAtKey{}).(time.Time)
	return ok && time.Since(since) > connMaxAge
}

func withUser(ctx context.Context, conn net.Conn) context.Context {
	if p := peerOf(conn); p != nil {
		return context.WithValue(ctx, userKey{}, p)
	}
	return ctx
}

// peerFrom returns the credentials of the process that sent a request, or nil if the request did not arrive on the unix socket.
func peerFrom(ctx context.Context) *peer {
	p, _ := ctx.Value(userKey{}).(*peer)
	return p
}
