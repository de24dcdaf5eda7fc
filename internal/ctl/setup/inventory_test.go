package setup

import (
	"strings"
	"testing"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// Tables are read in the formats that spreadsheets and NetBox save.
func TestReadLabels(t *testing.T) {
	power, err := ft.Labels{}.More.With("power", "feed-A", "feed-B")
	if err != nil {
		t.Fatal(err)
	}
	want := ft.Labels{Datacenter: "Basel-1", Rack: "r1", More: power}
	for name, table := range map[string]string{
		"NetBox":            "Name,Status,Site,Rack,Power\nhost-a,Active,Basel 1,r1,feed-A;feed-B\n",
		"byte-order mark":   "\ufeffname,site,rack,power\r\nhost-a,Basel 1,r1,feed-A+feed-B\r\n",
		"semicolons":        "Device;Site;Rack;Power\nhost-a;Basel 1;r1;\"feed-A;feed-B\"\n;;;\n",
		"tabs":              "Host\tPod\tSite\tRack\tPower\nhost-a\t\tBasel 1\tr1\tfeed-A+feed-B\n",
		"Excel's word":      "sep=,\nhost,site,rack,power\nhost-a,Basel 1,r1,feed-A + feed-B\n",
		"title, empty rows": "Our racks,,,\n,,,\nhost,site,rack,power\n\n,,,\n host-a , Basel 1 ,r1,feed-A+feed-B\n",
		"Unicode text":      "\xff\xfe" + strings.Join(strings.Split("host,site,rack,power\nhost-a,Basel 1,r1,feed-A+feed-B\n", ""), "\x00") + "\x00",
		"other machines":    "name,site,rack,power\nPrinter (old),?,=,\n,,,\nhost-a,Basel 1,r1,feed-A+feed-B\nPrinter (old),,,\n",
		"old line ends":     "host,site,rack,power\rhost-a,Basel 1,r1,feed-A+feed-B\r",
	} {
		file, err := text.Read(strings.NewReader(table))
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := ReadLabels(file, []string{"rack", "power"}, []ft.HostID{"host-a.example.com"})
		if err != nil || len(got) != 1 || got["host-a.example.com"] != want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	for table, says := range map[string]string{
		"":                        "there is no column named host",
		"rack,site\nr1,b\n":       `"rack" "site"`,
		"host,rack\na,r1\na,r2\n": "line 3: a is listed twice",
		"host,rack\na,r\"1\n":     "line 2",
		"host,rack\na,r=1\n":      "line 2: rack: ",
	} {
		if _, _, err := ReadLabels([]byte(table), nil, []ft.HostID{"a"}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, not %q", table, err, says)
		}
	}
}

func TestNamesAndPlacesOfAnInventory(t *testing.T) {
	for _, tt := range []struct{ name, rows, hosts, want string }{
		{"a full name", "Host-A.example.com.,r1", "host-a", "r1"},
		{"the very name first", "a.lab.example.com,r1\na,r2", "a", "r2"},
		{"another domain", "a.lab.example.com,r1", "a.example.com", ""},
		{"two full names", "a.x,r1\na.y,r2", "a", "line 3: a is listed twice"},
		{"two hosts", "a,r1", "a.x a.y", `line 2: "a" could match any of a.x, a.y: use the full name`},
		{"an umlaut", "a,München", "a", "Munchen"},
		{"as a Mac writes it", "a,Mu\u0308nchen", "a", "Munchen"},
		{"as Excel writes it", "a,M\xfcnchen", "a", `line 2 is not UTF-8; save the file as "CSV UTF-8"`},
		{"other letters", "a,Łódź Straße", "a", "Lodz-Strasse"},
		{"brackets", "a,Frankfurt (Oder)", "a", "Frankfurt-Oder"},
		{"another script", "a,東京 1", "a", "u6771u4eac-1"},
	} {
		var hosts []ft.HostID
		for _, h := range strings.Fields(tt.hosts) {
			hosts = append(hosts, ft.HostID(h))
		}
		all, _, err := ReadLabels([]byte("name,rack\n"+tt.rows), nil, hosts)
		got := all[hosts[0]].Rack
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
