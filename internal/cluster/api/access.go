package api

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file decides what the sender of a request may do. There are three nested roles: viewer, operator and admin. On the unix
// socket, the role comes from the Unix groups of the connecting process. Over TLS, it comes from the certificate.

// headerRole carries the role of the operator whose request an agent forwards. In the response to GET /v1/version, it carries
// the caller's own role.
const headerRole = "X-Ftagent-Role"

// roleOf returns the highest role that a certificate grants. hasRole is true if the certificate names a role, which means that
// it belongs to a user or a program. A host's certificate names no role and has admin rights.
func roleOf(c *x509.Certificate) (role wire.Access, hasRole bool) {
	for _, u := range c.URIs {
		if name, ok := strings.CutPrefix(u.String(), wire.RoleURI); ok {
			role, hasRole = max(role, wire.ReadAccess(name)), true
		}
	}
	if !hasRole {
		return wire.AccessAdmin, false
	}
	return role, true
}

// roleFor returns the caller's role, and whether its certificate belongs to a user or a program. An agent that forwards a
// request can lower the role with headerRole, but never raise it.
func (c caller) roleFor(r *http.Request, groups Groups) (role wire.Access, hasRole bool) {
	role = wire.AccessAdmin
	switch {
	case c.local:
		role = groups.roleOf(peerFrom(r.Context()))
	case c.cert != nil:
		role, hasRole = roleOf(c.cert)
	}
	if forwardedRole := r.Header.Get(headerRole); forwardedRole != "" && c.forwardedBy != "" {
		role = min(role, wire.ReadAccess(forwardedRole))
	}
	return role, hasRole
}

// authorize returns an error if the caller may not use a route. what describes the request in the error message.
func (c caller) authorize(r route, what string) error {
	if r.role == wire.AccessNone { // The route is for hosts only. Its handler verifies the host's name.
		if c.hasRoleCert {
			return forbidden("only hosts may send this request: %s belongs to a user with the role %v", c.operatorName, c.role)
		}
		return nil
	}
	return c.requireRole(r.role, what)
}

// requireRole returns an error if the caller's role is lower than the given role. what describes the request in the error message.
func (c caller) requireRole(role wire.Access, what string) error {
	if c.role >= role {
		return nil
	}
	f := &ft.Fault{Code: ft.FaultForbidden, Text: fmt.Sprintf("%s requires the role %v, but %s has the role %v", what, role, c.operatorName, c.role), NotApplied: true}
	if strings.HasPrefix(c.operatorName, certificatePrefix) {
		f.Hint = fmt.Sprintf("to get a certificate with this role, run ftctl ca issue NAME --role %v on the host with the cluster's CA", role)
	} else {
		f.Hint = "api.operator_group and api.socket_group define the roles of users on this host"
	}
	return f
}

// Groups names the Unix groups that may use the unix socket with each role, in addition to root and the agent's own group. An
// empty name means that no group has the role.
type Groups struct{ Admin, Operator, Viewer string }

// hasLimitedRoles reports whether some users of the socket have fewer rights than an admin.
func (g Groups) hasLimitedRoles() bool { return g.Operator != "" || g.Viewer != "" }

// roleOf returns the highest role of a user's groups.
func (g Groups) roleOf(p *peer) wire.Access {
	switch {
	case !g.hasLimitedRoles():
		return wire.AccessAdmin
	case p == nil: // The kernel did not identify the user.
		return wire.AccessViewer
	case p.uid == 0, int(p.uid) == os.Getuid(), slices.Contains(p.groups, uint32(os.Getgid())):
		return wire.AccessAdmin
	}
	role := wire.AccessViewer // This is the role of any other user who can open the socket.
	for name, groupRole := range map[string]wire.Access{g.Admin: wire.AccessAdmin, g.Operator: wire.AccessOperator} {
		if name == "" {
			continue // Avoid a lookup, which could query a directory service for each connection.
		}
		if id, err := groupID(name); err == nil && slices.Contains(p.groups, id) {
			role = max(role, groupRole)
		}
	}
	return role
}

// groupID returns the numeric ID of a Unix group, which may be defined in a directory service.
func groupID(name string) (uint32, error) {
	var gid string
	if g, err := user.LookupGroup(name); err == nil {
		gid = g.Gid
	} else if f := getent("group", name); len(f) > 2 {
		gid = f[2]
	} else {
		return 0, fmt.Errorf("group %s does not exist; create it with groupadd --system %s", name, text.Shell(name))
	}
	id, err := strconv.ParseUint(gid, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("group %s: id %q is not a number", name, gid)
	}
	return uint32(id), nil
}

// peer holds the credentials that the process at the other end of the unix socket had when it connected.
type peer struct {
	uid    uint32
	name   string
	groups []uint32
}

func userName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	if f := getent("passwd", id); f != nil {
		return f[0]
	}
	return "uid-" + id
}

// getent returns the fields of a user or group entry, or nil if the lookup fails. It is needed because Go without cgo reads
// only /etc/passwd and /etc/group, whereas the getent program also queries directory services such as LDAP.
func getent(database, key string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "getent", database, key).Output()
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSpace(string(out)), ":")
}

// peerOf gets the credentials of the connecting process from the kernel. It returns nil if conn is not a unix socket, or if the
// kernel does not report them.
func peerOf(conn net.Conn) *peer {
	uc, ok := conn.(*net.UnixConn)
	if !ok {
		return nil
	}
	raw, err := uc.SyscallConn()
	if err != nil {
		return nil
	}
	var p *peer
	_ = raw.Control(func(fd uintptr) { // Control fails only if the connection is closed, and then no request follows.
		cred, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
		if err == nil {
			p = &peer{uid: cred.Uid, groups: append(peerGroups(fd), cred.Gid)}
		}
	})
	if p != nil {
		p.name = userName(p.uid)
	}
	return p
}

// peerGroups returns the supplementary groups of the connecting process, or nil if the kernel does not report them. If the
// buffer is too small, it retries once with the size that the kernel asks for.
func peerGroups(fd uintptr) []uint32 {
	const soPeerGroups = 59
	groups := make([]uint32, 64)
	for range 2 {
		size := uint32(4 * len(groups))
		_, _, e := syscall.Syscall6(syscall.SYS_GETSOCKOPT, fd, syscall.SOL_SOCKET, soPeerGroups,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch e {
		case 0:
			return groups[:size/4]
		case syscall.ERANGE:
			groups = make([]uint32, size/4+1)
		default:
			return nil
		}
	}
	return nil
}
