package agent_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

// series holds the values of a scrape by name and labels: ftagent_pairs{mechanism="colo",status="compliant"}.
type series map[string]float64

// sum adds up the series of a name that have a label.
func (s series) sum(name, label string) (sum float64) {
	for k, v := range s {
		if strings.HasPrefix(k, name+"{") && strings.Contains(k, label) {
			sum += v
		}
	}
	return sum
}

// scrape reads the metrics of the agent on a machine, as Prometheus does.
func (c *cluster) scrape(n *node) series { return c.scrapeAt(n, socketOf(n)) }

func (c *cluster) scrapeAt(n *node, at string) series {
	c.t.Helper()
	ep := c.listen(n.ip + ":0")
	defer ep.Close()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return ep.Dial(ctx, at) }}}
	resp, err := client.Get("http://ftagent/metrics")
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		c.t.Fatalf("%s %v: %s", resp.Status, err, body)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	out := series{}
	for name, f := range families {
		for _, m := range f.Metric {
			var labels []string
			for _, l := range m.Label {
				labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
			}
			key := name
			if len(labels) > 0 {
				key += "{" + strings.Join(labels, ",") + "}"
			}
			switch f.GetType() {
			case dto.MetricType_COUNTER:
				out[key] = m.Counter.GetValue()
			case dto.MetricType_HISTOGRAM:
				out[key+"_count"], out[key+"_sum"] = float64(m.Histogram.GetSampleCount()), m.Histogram.GetSampleSum()
			default:
				out[key] = m.GetGauge().GetValue()
			}
		}
	}
	return out
}

// ftctl runs a command against the agent of a machine.
func (c *cluster) ftctl(n *node, args ...string) string {
	c.t.Helper()
	var out, errs bytes.Buffer
	ctl.Run(c.t.Context(), ctl.Options{Args: args, Stdout: &out, Stderr: &errs, Connect: func(ctl.Target) (ctl.Cluster, error) { return n.client, nil }})
	if errs.Len() > 0 {
		c.t.Fatalf("ftctl %v: %s", args, &errs)
	}
	return out.String()
}

// /metrics, ftctl status, its JSON and ftctl check agree about a cluster.
func TestMetricsSayWhatStatusAndCheckSay(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["a"].Start(guest("alone", ft.RolePrimary))
		c.single("b", "web")
		c.up()
		c.kill(c.nodes["f"])
		c.settledWith("b", func(s overview.Status) bool { return s.Settled && s.Losses.DeadHosts == 1 })
		leads := c.leader("b")
		got := c.scrape(leads)

		var is overview.Status
		if err := json.Unmarshal([]byte(c.ftctl(c.nodes["b"], "status", "-o", "json")), &is); err != nil {
			t.Fatal(err)
		}
		n := is.Summary
		if n.Unprotected != 1 || n.Unknown == 0 || n.NonCompliant == 0 || n.Compliant == 0 {
			t.Fatalf("a cluster without each kind of pair shows little: %+v", n)
		}
		byStatus := func(s string) int { return int(got.sum("ftagent_pairs", `status="`+s+`"`)) }
		if d := cmp.Diff(n, ft.Compliance{
			Pairs: int(got.sum("ftagent_pairs", "")), Compliant: byStatus("compliant"), NonCompliant: byStatus("non-compliant"),
			Unprotected: byStatus("unprotected"), Unknown: byStatus("unknown") + byStatus("conflict"),
		}); d != "" {
			t.Errorf("pairs (-status +metrics):\n%s", d)
		}
		table := c.ftctl(c.nodes["b"], "status")
		check := c.ftctl(c.nodes["b"], "check")
		for _, want := range []struct{ in, text string }{
			{table, fmt.Sprintf("PAIRS %d ", int(got.sum("ftagent_pairs", "")))},
			{table, fmt.Sprintf("COMPLIANT %d ", byStatus("compliant"))},
			{table, fmt.Sprintf("UNPROTECTED %d ", byStatus("unprotected"))},
			{table, fmt.Sprintf("LEADER %s (term %v)", leads.name, got["ftagent_term"])},
			{check, fmt.Sprintf("pairs=%d compliant=%d;", int(got.sum("ftagent_pairs", "")), byStatus("compliant"))},
			{check, fmt.Sprintf(" non_compliant=%d;", byStatus("non-compliant"))},
			{check, fmt.Sprintf(" unprotected=%d;", byStatus("unprotected"))},
			{check, fmt.Sprintf(" unknown=%d;", byStatus("unknown"))},
			{check, fmt.Sprintf(" alarms=%v ", got.sum("ftagent_alarms", ""))},
		} {
			if !strings.Contains(want.in, want.text) {
				t.Errorf("the metrics say %q, ftctl does not:\n%s", want.text, want.in)
			}
		}
		for _, p := range is.Pairs {
			if k := fmt.Sprintf("ftagent_pair_status{pair=%q,status=%q}", p.Name, p.Status); got[k] != 1 {
				t.Errorf("%s is %v", k, got[k])
			}
		}
		free := map[string]float64{}
		for _, h := range is.Hosts {
			if k := fmt.Sprintf("ftagent_host_state{host=%q,state=%q}", h.Name, h.State); got[k] != 1 {
				t.Errorf("%s is %v", k, got[k])
			}
			if h.State != ft.StateDead {
				free[fmt.Sprintf("ftagent_fault_domain_free_memory_bytes{fault_domain=%q}", "rack="+string(h.FaultDomain))] += float64(h.Free.MemoryMiB << 20)
			}
		}
		for k, v := range free {
			if got[k] != v {
				t.Errorf("%s is %v, want %v", k, got[k], v)
			}
		}
		if s := is.Matrix; got[`ftagent_pairs_in_one_domain{by="rack"}`] != float64(s.Cells[0][0]+s.Cells[1][1]+s.Cells[2][2]) {
			t.Errorf("%v pairs in one rack, the matrix says %v", got[`ftagent_pairs_in_one_domain{by="rack"}`], s.Cells)
		}
		var drills struct {
			Drills []struct {
				planner.DrillResult
				Pairs json.RawMessage `json:"pairs"` // they are only ever written
			}
		}
		if err := json.Unmarshal([]byte(c.ftctl(c.nodes["b"], "drill", "--all", "-o", "json")), &drills); err != nil || len(drills.Drills) != 3 {
			t.Fatal(drills, err)
		}
		for _, d := range drills.Drills {
			want := 0.0
			if d.OK() {
				want = 1
			}
			if k := fmt.Sprintf("ftagent_fault_domain_expendable{fault_domain=%q}", d.Domains[0]); got[k] != want {
				t.Errorf("%s is %v, want %v: %+v", k, got[k], want, d)
			}
		}

		// The other agents have only metrics about themselves.
		other := c.scrape(c.other(leads, c.nodes["f"]))
		for k := range other {
			if strings.HasPrefix(k, "ftagent_pair") || strings.HasPrefix(k, "ftagent_host") || strings.HasPrefix(k, "ftagent_fault") {
				t.Errorf("a host that does not lead tells of the cluster: %s", k)
			}
		}
		if got["ftagent_leads"] != 1 || other["ftagent_leads"] != 0 || other["ftagent_libvirt_up"] != 1 {
			t.Errorf("leads %v and %v, libvirt %v", got["ftagent_leads"], other["ftagent_leads"], other["ftagent_libvirt_up"])
		}
		b := c.scrape(c.nodes["b"])
		if b[`ftagent_guests{role="none"}`] != 1 || b[`ftagent_guests{role="primary"}`] != 1 || b[`ftagent_guests{role="secondary"}`] != 1 {
			t.Errorf("guests of host-b: %v", slices.Sorted(maps.Keys(b)))
		}
	})
}

func TestMovesAreCounted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		leads := c.leader("b")
		if got := c.scrape(leads); got[`ftagent_moves_total{outcome="done"}`] != 0 || got["ftagent_plan_running"] != 0 {
			t.Fatalf("before any plan: %v", got)
		}
		plan := swapPlan(c, "b")
		if err := leads.client.Apply(t.Context(), plan.ID, wire.ApplyRequest{}); err != nil {
			t.Fatal(err)
		}
		if got := c.scrape(leads); got["ftagent_plan_running"] != 1 {
			t.Error("no plan runs")
		}
		run := c.ended("b", 60e9).Run
		took := 0.0
		for _, m := range run.Moves {
			took += m.Ended.Sub(m.Started).Seconds()
		}
		got := c.scrape(leads)
		if n := got[`ftagent_moves_total{outcome="done"}`]; n != 4 || got["ftagent_move_duration_seconds_count"] != 4 {
			t.Errorf("%v moves done, %v measured, want 4", n, got["ftagent_move_duration_seconds_count"])
		}
		if d := got["ftagent_move_duration_seconds_sum"] - took; d < -0.001 || d > 0.001 {
			t.Errorf("they took %v s, the plan says %v s", got["ftagent_move_duration_seconds_sum"], took)
		}
	})
}

// Prometheus finds the agents by their hosts' names.
func TestDiscovery(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.own = map[string]string{"a": "[metrics]\nbind = \"0.0.0.0:7950\"\n", "b": "[metrics]\nbind = \"127.0.0.1:7950\"\n"}
		c.up()
		var v wire.VersionInfo
		c.within(time.Minute, "the id of the cluster", func() (err error) {
			if v, err = c.nodes["b"].client.Version(t.Context()); err == nil && v.Cluster == "" {
				err = errors.New("it is not known")
			}
			return err
		})
		want := fmt.Sprintf(`[
  {"targets":["10.0.0.1:7950"],"labels":{"cluster":%q,"instance":"host-a"}}
]
`, v.Cluster)
		if d := cmp.Diff(want, c.ftctl(c.nodes["b"], "hosts", "-o", "prometheus-sd")); d != "" {
			t.Error(d)
		}
		if got := c.scrapeAt(c.nodes["a"], metricsOf(c.nodes["a"])); got["ftagent_libvirt_up"] != 1 {
			t.Errorf("read at metrics.bind: %v", got)
		}
	})
}
