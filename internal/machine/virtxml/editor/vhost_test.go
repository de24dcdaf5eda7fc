package editor

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The drivers that a user has chosen are restored. If nobody has stored them, they are removed.
func TestVhostIsGivenBack(t *testing.T) {
	const before = `<domain type="kvm">
  <name>web</name>
  <metadata><a xmlns="urn:others">theirs</a></metadata>
  <devices>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
      <driver name="vhost" txmode="iothread"></driver>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
      <driver name="qemu"></driver>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="e1000"></model>
    </interface>
  </devices>
</domain>`
	set := func(doc string, on bool) string {
		t.Helper()
		doc, err := plainEditor.SetVhost(doc, on)
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}
	off := set(set(before, false), false)
	if n := strings.Count(off, `name="qemu"`); n != 3 || strings.Contains(off, `name="vhost"`) || !strings.Contains(off, `txmode="iothread"`) {
		t.Errorf("packets go by vhost still, or a setting is lost:\n%s", off)
	}
	if diff := cmp.Diff(set(off, true), before); diff != "" {
		t.Errorf("given back (-got +want):\n%s", diff)
	}
	old := regexp.MustCompile(`<drivers .*</drivers>`).ReplaceAllString(off, "")
	if got := set(old, true); strings.Contains(got, `name="qemu"`) {
		t.Errorf("an older agent's:\n%s", got)
	}
}

// The metadata of another tool stay what they are, also if their namespace is declared on <metadata>.
func TestVhostLeavesTheMetadataOfOthers(t *testing.T) {
	const before = `<domain type="kvm"><metadata xmlns:app="http://host-a/app"><app:info owner="a"/></metadata><devices>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/></interface></devices></domain>`
	off, err := plainEditor.SetVhost(before, false)
	if err != nil {
		t.Fatal(err)
	}
	on, err := plainEditor.SetVhost(off, true)
	if err != nil {
		t.Fatal(err)
	}
	moves, err := WithoutVhostForMigration(before)
	if err != nil {
		t.Fatal(err)
	}
	for name, doc := range map[string]string{"without vhost": off, "with it again": on, "for a migration": moves} {
		if !strings.Contains(doc, `<app:info xmlns:app="http://host-a/app" owner="a"/>`) {
			t.Errorf("%s:\n%s", name, doc)
		}
	}
}

// libvirt refuses a migration that adds a driver to an interface without one.
func TestAMigrationKeepsWhetherThereIsADriver(t *testing.T) {
	const before = `<domain type="kvm">
  <devices>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
      <driver name="vhost" txmode="iothread"></driver>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="e1000"></model>
    </interface>
  </devices>
</domain>`
	const want = `<domain type="kvm">
  <devices>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
      <backend vhost="/dev/vhost-net.none"></backend>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="virtio"></model>
      <driver name="qemu" txmode="iothread"></driver>
    </interface>
    <interface type="bridge">
      <source bridge="br0"></source>
      <model type="e1000"></model>
    </interface>
  </devices>
</domain>`
	got, err := WithoutVhostForMigration(before)
	if diff := cmp.Diff(got, want); diff != "" || err != nil {
		t.Errorf("%v (-got +want):\n%s", err, diff)
	}
}
