package editor

import (
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/internal/machine/virtxml/xmltest"
)

const (
	luksXML  = `<encryption format='luks'><secret type='passphrase' usage='key'/></encryption>`
	plainTop = `<source file='/i/a'/>`
	luksTop  = `<source file='/i/a'>` + luksXML + `</source>`
	luksBase = `<backingStore type='file'><format type='raw'/><source file='/i/base'>` + luksXML + `</source></backingStore>`
)

func guestWithImages(t *testing.T, images string) string {
	t.Helper()
	return xmltest.GuestWith(t, nil, `<disk type='file' device='disk'><driver name='qemu' type='qcow2'/>`+images+`<target dev='vda' bus='virtio'/></disk>`)
}

func TestTheReplicaOfAnyEncryptedChainIsOneEncryptedImage(t *testing.T) {
	for _, images := range []string{luksTop, plainTop + luksXML, plainTop + luksBase, luksTop + luksBase} {
		doc := guestWithImages(t, images)
		flat, err := plainEditor.Flattened(doc)
		if err != nil || strings.Contains(flat, "backingStore") {
			t.Errorf("%s: %v, want no chain:\n%s", images, err, flat)
		}
		for _, doc := range []string{doc, flat} {
			def, err := secondary.Read(doc, diskxml.Storage{}, fstest.MapFS{})
			if err != nil {
				t.Fatal(err)
			}
			if g := def.Guest(); g.Disks[0].Secret != "key" || !strings.Contains(g.NoLockStep, "vda is encrypted") {
				t.Errorf("%s: %+v, want the secret, and no lock-step", images, g)
			}
		}
	}
}

func TestAGuestGetsTheSecretsOfItsReplicasImages(t *testing.T) {
	all := []string{plainTop, luksTop, plainTop + luksXML, plainTop + luksBase, luksTop + luksBase}
	for _, guest := range all {
		for _, replica := range all {
			doc, err := plainEditor.WithImagesOf(guestWithImages(t, guest), guestWithImages(t, replica))
			for _, element := range []string{"<encryption", "<backingStore"} {
				if got, want := strings.Count(doc, element), strings.Count(replica, element); err != nil || got != want {
					t.Errorf("%s on %s: %v, %d times %s, want %d", guest, replica, err, got, element, want)
				}
			}
		}
	}
}

func TestOnlyLUKSIsMirrored(t *testing.T) {
	_, err := secondary.Read(guestWithImages(t, strings.Replace(luksTop, "luks", "qcow", 1)), diskxml.Storage{}, fstest.MapFS{})
	if err == nil || !strings.Contains(err.Error(), "other than LUKS") {
		t.Errorf("%v, want a refusal", err)
	}
}
