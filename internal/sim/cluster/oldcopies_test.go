package cluster

import (
	"testing"
	"time"
)

// virsh start excuses missing writes only in an old copy. Here the current copy loses writes, as it could by a bug.
func TestAStartByHandDoesNotExcuseTheCurrentCopy(t *testing.T) {
	sc, err := parseScene(mirroredWeb + "at 5s virsh web shutdown h004\nat 7s virsh web start h004\nat 10s expect web serves h004\n")
	if err != nil {
		t.Fatal(err)
	}
	s := startScene(sc, Options{})
	s.after(6*time.Second, "writes vanish", func() { s.host("h004").kvm.ChangeImages(s.named("web").uuid) })
	s.run(s.shape.storm)
	if v := s.result().Violation; v == nil || v.Check != checkLacks {
		t.Errorf("got %v, want %q", v, checkLacks)
	}
}
