package domainxml

import (
	"slices"
	"testing"
)

func TestAnExternalSnapshotIsRecognizedByItsBackingFile(t *testing.T) {
	for chain, want := range map[string]bool{
		"":                false,
		"<backingStore/>": false,
		"<backingStore type='file'><format type='qcow2'/><source file='/images/web.qcow2'/><backingStore/></backingStore>": true,
	} {
		doc := "<domain><devices><disk><source file='/images/data'/></disk><disk><source file='/images/web'/>" + chain + "</disk></devices></domain>"
		if got, err := NamesBackingFile(doc); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", chain, got, err, want)
		}
	}
}

func TestOnlyWritableDisksHaveIDs(t *testing.T) {
	ids, err := WritableDiskIDs(`<domain><devices>
		<disk type='file' device='disk'><source file='/a' index='1'/><target dev='vda'/></disk>
		<disk type='file' device='disk'><source file='/b' index='2'/><target dev='vdb'/><readonly/></disk>
		<disk type='file' device='cdrom'><source file='/c' index='3'/><target dev='sda'/></disk>
		<disk type='block' device='disk'><source dev='/dev/d' index='7'/><target dev='vdc'/></disk>
	</devices></domain>`)
	if want := []string{"vda[1]", "vdc[7]"}; err != nil || !slices.Equal(ids, want) {
		t.Errorf("got %q, %v; want %q", ids, err, want)
	}
}

func TestAGuestThatAResetWouldEndIsNotReset(t *testing.T) {
	for action, refused := range map[string]bool{"restart": false, "destroy": true} {
		if err := CheckResettable(`<domain><name>a</name><uuid>u</uuid><on_reboot>` + action + `</on_reboot><devices/></domain>`); (err != nil) != refused {
			t.Errorf("%s: %v", action, err)
		}
	}
}
