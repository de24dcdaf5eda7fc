package virt

import "testing"

func TestARenamedGuestKeepsItsUEFIVariables(t *testing.T) {
	doc, err := withNameOf(`<domain type="kvm"><name>web</name><os firmware="efi"><type>hvm</type></os></domain>`, `<domain type="kvm"><name>old</name></domain>`)
	if err != nil {
		t.Fatal(err)
	}
	d, err := readDomain(doc)
	if want := nvramDir + "web_VARS.fd"; err != nil || d.Name != "old" || nvramOf(d) != want {
		t.Errorf("got %s, %v, want the name old and the variables in %s", doc, err, want)
	}
}
