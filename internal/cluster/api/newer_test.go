package api_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// A host may be newer than the one that it talks to, which ignores what it does not know.
func TestNewerHostsAreHeard(t *testing.T) {
	a := start(t, nil, "host-a")
	for path, body := range map[string]any{
		"/v1/reports": report, "/v1/orders": order, "/v1/orders/" + url.PathEscape(order.ID) + "/abort": abort, "/v1/reservations": reserve,
		"/v1/checks/order": order, "/v1/checks/arrival": reserve, "/v1/colo/build": build, "/v1/colo/promote": secondaryRef, "/v1/colo/may": leaseRequest, "/v1/fences/run": fenceOrder,
	} {
		b, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		newer := strings.Replace(strings.Replace(string(b), `{`, `{"colour":{"red":1},`, 1), `"kind":"swap"`, `"kind":"jump"`, 1)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+a.addr+path, strings.NewReader(newer))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Ftagent-Host", "host-b")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		if err := resp.Body.Close(); err != nil {
			t.Error(err)
		}
		if err != nil || resp.StatusCode/100 != 2 {
			t.Errorf("%s: %d %s, %v", path, resp.StatusCode, text, err)
		}
	}
}
