package agent_test

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/archive"
	"ftagent/internal/archive/stream"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// invitedArchive invites an archive, and returns its connection to the hosts.
func (c *cluster) invitedArchive(opened ft.OpenedGuests) *archive.Cluster {
	c.t.Helper()
	read := func(file string) string { content, _ := os.ReadFile(file); return string(content) }
	extension, extensionErr := wire.ArchiveExtension(opened)
	cert, key, issueErr := c.ca.Issue(wire.ArchivePrefix+"far", apitest.Cert{Extensions: []pkix.Extension{extension}})
	resp, inviteErr := c.nodes["a"].client.ChangeArchive(c.t.Context(), wire.ArchiveChange{Name: "far", Opened: opened})
	invitation := wire.ArchiveInvitation{CA: read(c.ca.File()), Cert: read(cert), Key: read(key), Hosts: resp.Hosts}
	from := c.listen("10.0.0.99:0")
	far, err := archive.NewCluster(invitation, "", func(ctx context.Context, _, address string) (net.Conn, error) { return from.Dial(ctx, address) })
	if err := errors.Join(extensionErr, issueErr, inviteErr, err); err != nil {
		c.t.Fatal(err)
	}
	return far
}

func TestAnArchiveReadsOnlyTheGuestsThatItsPatternsInclude(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("protect web --kind mirror --to host-b --yes", 0, "")
		c.onA("protect shop --kind mirror --to host-b --yes", 0, "")
		far := c.invitedArchive(ft.OpenedGuests{Patterns: ft.GuestPatterns{"*"}, Except: ft.GuestPatterns{"sh*"}})
		catalog, err := far.Catalog(t.Context(), nil)
		offersOnlyWeb := len(catalog.Guests) == 1 && catalog.Guests[0].Name == "web"
		if err != nil || !offersOnlyWeb || slices.Contains(catalog.Running, uuidOf("shop")) {
			t.Fatalf("got the catalog %+v (%v), want only web", catalog, err)
		}
		for name, wantRefusal := range map[string]bool{"web": false, "shop": true} {
			conn, err := far.Connect(t.Context(), "host-b")
			if err != nil {
				t.Fatal(err)
			}
			// The host must not trust the name in the request.
			pass := stream.Pass{Guest: wire.CatalogGuest{UUID: uuidOf(name), Name: "web"}}
			err = errors.Join(conn.Send(stream.Request{Pass: &pass}), conn.Receive(new(stream.Offer)))
			if isRefused := strings.Contains(fmt.Sprint(err), "is not allowed to back up"); isRefused != wantRefusal {
				t.Errorf("%s: got %v, want a refusal: %v", name, err, wantRefusal)
			}
			conn.Close()
		}
	})
}
