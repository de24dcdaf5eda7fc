package peer_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// An agent of release 1b37d48 rejects the key that says where a guest's host has its disks.
func TestAReplicaIsRequestedWithoutLocationsFromOlderAgents(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"locations"`) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"code":"input","error":%q}`, `request: unknown field "locations"`)
			return
		}
		fmt.Fprint(w, `{"address":"10.0.0.2"}`)
	}))
	defer old.Close()
	request := wire.CreateSecondary{Locations: []ft.DiskLocation{{Target: "vda", Path: "/srv/web.qcow2"}}}
	if endpoint, err := client(t, old).BuildSecondary(t.Context(), request); err != nil || endpoint.Address != "10.0.0.2" {
		t.Errorf("got %+v, %v, want the replica", endpoint, err)
	}
}
