package ft

import "testing"

func TestCOLOFlaw(t *testing.T) {
	for version, flawed := range map[uint64]bool{
		7002022: false, 8001005: false, 8002000: true, 8002003: true, 8002004: false, 9000000: true, 9000001: false, 9002004: false,
		10000000: true, 10000006: true, 10000007: false, 10000013: false, 10001002: true, 10001003: false, 11001000: false, 0: false,
	} {
		if why := COLOFlaw(version); (why != "") != flawed {
			t.Errorf("%s: %q", VersionText(version), why)
		}
	}
}
