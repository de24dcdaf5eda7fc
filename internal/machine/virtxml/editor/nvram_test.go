package editor

import (
	"testing"

	"ftagent/internal/machine/virtxml/domainxml"
)

func TestARenamedGuestKeepsItsUEFIVariables(t *testing.T) {
	doc, err := WithNameOf(`<domain type="kvm"><name>web</name><os firmware="efi"><type>hvm</type></os></domain>`, `<domain type="kvm"><name>old</name></domain>`)
	if err != nil {
		t.Fatal(err)
	}
	d, err := domainxml.Read(doc)
	if want := domainxml.NVRAMDir + "web_VARS.fd"; err != nil || d.Name != "old" || domainxml.NVRAMOf(d) != want {
		t.Errorf("got %s, %v, want the name old and the variables in %s", doc, err, want)
	}
}
