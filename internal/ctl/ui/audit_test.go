package ui

import (
	"strings"
	"testing"
)

func TestARecordedRequestIsShownInWords(t *testing.T) {
	many := `request replicas wishes=[` + strings.Repeat(`{"count":1,"pair":"web"},`, 19) + `{"cou…`
	nameOf := func(uuid string) string { return map[string]string{"5ab0": "web"}[uuid] }
	for recorded, want := range map[string]string{
		`cordon host-f`:                                                                    `cordon host-f`,
		`drain rack=fd1`:                                                                   `drain rack=fd1`,
		`failover pair=web force=true`:                                                     `failover web force=true`,
		`failover pair=web switch=true to=host-d`:                                          `switch web to=host-d`,
		`power pair=web do="autostart --disable"`:                                          `power web do="autostart --disable"`,
		`resize guest=web uuid=5ab0 disk=vda bytes=32212254720`:                            `resize web disk=vda bytes=32212254720`,
		`protect guest=web separate_by=["power","top of rack"] check=true`:                 `protect web separate_by=power,'top of rack' check=true`,
		`request replicas wishes=[{"count":2,"pair":"web"},{"host":"host-b","pair":"db"}]`: `request replicas for web count=2 db host=host-b`,
		`make a plan leave={"check":true,"hosts":["host-e"]}`:                              `make a plan leave check=true hosts=host-e`,
		`maintain maintenance={"count":1,"each":"./a b.sh"}`:                               `maintain`,
		many: `request replicas …`,
		// The request has only the guest's UUID.
		`point archive=far uuid=5ab0 keep_s=3600 hold=3`: `point web archive=far keep_s=3600 hold=3`,
		`point archive=far uuid=dead check=true`:         `point uuid=dead archive=far check=true`,
		// What somebody has typed stays as it is.
		`cordon "a pair=b uuid=c"`:           `cordon "a pair=b uuid=c"`,
		`failover pair=web to=[x force=true`: `failover web to=[x force=true`,
		`failover pair="a switch=true"`:      `failover "a switch=true"`,
	} {
		if got := readableRequest(recorded, nameOf); got != want {
			t.Errorf("%s:\n got %s\nwant %s", recorded, got, want)
		}
	}
}
