package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Adapt is the api.Adapter for requests to agents that may be older. If the agent rejects a JSON key that the request can do
// without, Adapt repeats the request in a simpler form. Otherwise it turns "unknown key" and "no such endpoint" errors into a
// refusal that says what to upgrade. It can be deleted when support for release 99d470b ends (releases are named by their
// commit).
func Adapt(ctx context.Context, c api.Call, send func(context.Context, api.Call) error) error {
	for {
		err := send(ctx, c)
		addCodes(c.Answer, err)
		if err == nil {
			return nil
		}
		body, changed := simplifyRequest(c.Body, err)
		if !changed {
			return explainTooOld(c, err)
		}
		c.Body = body
	}
}

// simplifyRequest returns a request without the part that an agent has rejected with err. changed is false if the request cannot do
// without that part.
func simplifyRequest(body any, err error) (_ any, changed bool) {
	key := ft.UnknownField(err)
	switch r := body.(type) {
	case ft.Report:
		if knowsNoMirrors(err) {
			return withoutMirrors(r)
		}
	case wire.ReservationRequest, reservation:
		if key != "" {
			return withoutDetail(r, key)
		}
	case wire.CreateSecondary: // release 1b37d48 rejects the key, whereas later ones up to 0.6 ignore it
		if key == "locations" && r.Locations != nil {
			r.Locations = nil
			return r, true
		}
	case wire.PlanRequest:
		if key == "drain_only" && r.DrainOnly {
			r.DrainOnly = false // the plan then also repairs other pairs
			return r, true
		}
	case wire.ProtectRequest: // release 1b37d48 creates only COLO pairs, and does not check the destination
		if key == "to" && r.To != "" {
			r.To = ""
			return r, true
		}
		if key == "kind" && r.Kind == ft.MechanismCOLO {
			// the zero value, so the key is omitted
			r.Kind = ft.MechanismReplicated
			return r, true
		}
	case wire.LeaseRequest: // the response then says that the replicas in Keep are outdated too
		if key == "keep" && r.Instance.Keep != nil {
			r.Instance.Keep = nil
			return r, true
		}
	case wire.PassedLease:
		if q, changed := simplifyRequest(r.Request, err); changed {
			r.Request, _ = q.(wire.LeaseRequest)
			return r, true
		}
	case wire.SecondaryRef:
		if key == "kind" && r.Kind == ft.MechanismCOLO {
			r.Kind = ft.MechanismReplicated
			return r, true
		}
	}
	return nil, false
}

// withoutMirrors adapts a report for a leader of release 1b37d48, which rejects any report that contains a mirrored guest. That
// leader would then consider the host unreachable, and the host would pause its guests. The adapted report shows these guests
// as having no valid pair, so the leader leaves them alone.
func withoutMirrors(r ft.Report) (_ ft.Report, changed bool) {
	r.Guests = slices.Clone(r.Guests)
	for i := range r.Guests {
		if g := &r.Guests[i]; g.Pair != nil && g.Pair.Mechanism == ft.MechanismMirror {
			g.PairError = "it belongs to the mirrored guest " + g.Pair.Name + ", which this leader is too old for; upgrade ftagent there"
			g.Pair = nil
			g.Health = nil
			changed = true
		}
	}
	return r, changed
}

// reservation is a wire.ReservationRequest in the form of a JSON object, so that keys can be removed from it.
type reservation map[string]any

// withoutDetail removes a key from the parts of a reservation request that only describe the guest or its needs. It never
// removes a key from the order, which the destination must agree to in full.
func withoutDetail(request any, key string) (r reservation, changed bool) {
	b, err := json.Marshal(request)
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err != nil || d.Decode(&r) != nil {
		return nil, false
	}
	return r, dropKey(r["guest"], key) || dropKey(r["needs"], key)
}

// dropKey removes a key from all objects in a JSON value, and reports whether any of them had it.
func dropKey(v any, key string) (dropped bool) {
	switch v := v.(type) {
	case map[string]any:
		_, dropped = v[key]
		delete(v, key)
		for _, inner := range v {
			dropped = dropKey(inner, key) || dropped
		}
	case []any:
		for _, inner := range v {
			dropped = dropKey(inner, key) || dropped
		}
	}
	return dropped
}
