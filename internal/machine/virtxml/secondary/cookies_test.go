package secondary

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/xmltest"
)

func TestCookiesAreNotInTheMetadata(t *testing.T) {
	const cd = `<disk type='network' device='cdrom'><driver name='qemu' type='raw'/><source protocol='https' name='a.iso'><host name='example.org' port='443'/>` +
		`<cookies><cookie name='session'>biscuit</cookie></cookies></source><target dev='sdc' bus='sata'/><readonly/></disk>`
	home := xmltest.GuestWith(t, nil, xmltest.LocalDisk+cd)
	g, err := read(home)
	if err != nil {
		t.Fatal(err)
	}
	doc, err := g.Secondary(*xmltest.ReplicaMark(), &wire.OriginalDomain{Definition: home}, "br-colo", "10.0.0.2", ft.Ports{Migrate: 1, Mirror: 2, Compare: 3, NBD: 4})
	if err != nil {
		t.Fatal(err)
	}
	replica, err := read(doc)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := replica.OriginalDefinition(ft.PairMetadata{})
	if err != nil || strings.Contains(stored.Definition, "biscuit") {
		t.Errorf("%v: the metadata have the cookie:\n%s", err, stored.Definition)
	}
	if got := credentials.WithCookies(stored.Definition, doc); !strings.Contains(got, "<cookie name='session'>biscuit</cookie>") {
		t.Errorf("after a failover the guest has\n%s", got)
	}
	if got := credentials.WithCookies(strings.ReplaceAll(stored.Definition, "example.org", "example.com"), doc); strings.Contains(got, "biscuit") {
		t.Errorf("another server gets the cookie:\n%s", got)
	}
}
