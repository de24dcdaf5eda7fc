package virt

import "testing"

func TestAnExternalSnapshotIsRecognizedByItsBackingFile(t *testing.T) {
	for chain, want := range map[string]bool{
		"":                false,
		"<backingStore/>": false,
		"<backingStore type='file'><format type='qcow2'/><source file='/images/web.qcow2'/><backingStore/></backingStore>": true,
	} {
		doc := "<domain><devices><disk><source file='/images/data'/></disk><disk><source file='/images/web'/>" + chain + "</disk></devices></domain>"
		if got, err := namesBackingFile(doc); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", chain, got, err, want)
		}
	}
}
