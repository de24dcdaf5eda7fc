package api

import (
	"net/http"

	"ftagent/internal/wire"
)

// route describes an endpoint.
type route struct {
	// role is the minimum role of a person or a program. AccessNone means that the endpoint is for hosts, which prove
	// their names.
	role wire.Access
	// does says for the audit log what a person or a program changes with it; empty: nothing.
	does string
}

// operation stands for what the request itself says that it does.
const operation = "operation"

// routes lists every endpoint by its pattern.
var routes = map[string]route{
	"/":                               {role: wire.AccessViewer},
	metricsPath:                       {role: wire.AccessViewer},
	"GET /v1/audit":                   {role: wire.AccessViewer},
	"GET /v1/audit/hosts":             {role: wire.AccessViewer},
	"GET /v1/checkup":                 {role: wire.AccessViewer},
	"GET /v1/checkups":                {role: wire.AccessViewer},
	"GET /v1/clock":                   {role: wire.AccessViewer},
	"GET /v1/colo/hung":               {role: wire.AccessViewer},
	"GET /v1/events":                  {role: wire.AccessViewer},
	"GET /v1/failovers/{pair}":        {role: wire.AccessViewer},
	"GET /v1/fences/{host}":           {role: wire.AccessViewer},
	"GET /v1/guests/{uuid}":           {role: wire.AccessViewer},
	"GET /v1/history":                 {role: wire.AccessViewer},
	"GET /v1/keys":                    {role: wire.AccessViewer},
	"GET /v1/keys/hosts":              {role: wire.AccessViewer},
	"GET /v1/leader":                  {role: wire.AccessViewer},
	"GET /v1/plans":                   {role: wire.AccessViewer},
	"GET /v1/plans/{id}":              {role: wire.AccessViewer},
	"GET /v1/plans/{id}/events":       {role: wire.AccessViewer},
	"GET /v1/plans/{id}/proposal":     {role: wire.AccessViewer},
	"GET /v1/recovery":                {role: wire.AccessViewer},
	"GET /v1/snapshot":                {role: wire.AccessViewer},
	"GET /v1/status":                  {role: wire.AccessViewer},
	"GET /v1/version":                 {role: wire.AccessViewer},
	"GET /v1/voters":                  {role: wire.AccessViewer},
	"POST /v1/preflight":              {role: wire.AccessViewer},
	"POST /v1/protections/all":        {role: wire.AccessViewer},
	"POST /v1/plans":                  {role: wire.AccessOperator, does: "make a plan"},
	"POST /v1/plans/{id}/apply":       {role: wire.AccessOperator, does: "apply plan"},
	"POST /v1/operations":             {role: wire.AccessOperator, does: operation},
	"POST /v1/leader":                 {role: wire.AccessOperator, does: "hand leadership over"},
	"POST /v1/notify/test":            {role: wire.AccessOperator, does: "notify test"},
	"POST /v1/failovers":              {role: wire.AccessOperator, does: "failover"},
	"POST /v1/suspensions":            {role: wire.AccessOperator, does: "suspend mirroring"},
	"POST /v1/fences":                 {role: wire.AccessAdmin, does: "fence"},
	"POST /v1/protections":            {role: wire.AccessAdmin, does: "protect"},
	"PUT /v1/pairs/{name}":            {role: wire.AccessAdmin, does: "pair set"},
	"DELETE /v1/pairs/{name}":         {role: wire.AccessAdmin, does: "pair unset"},
	"PUT /v1/groups/{name}":           {role: wire.AccessAdmin, does: "group set"},
	"DELETE /v1/groups/{name}":        {role: wire.AccessAdmin, does: "group unset"},
	"POST /v1/voters":                 {role: wire.AccessAdmin, does: "voters"},
	"POST /v1/recovery":               {role: wire.AccessAdmin, does: "recover: continue as the only voter"},
	"POST /v1/keys/ring":              {role: wire.AccessAdmin, does: "change the gossip key"},
	"PUT /v1/keys/certificate":        {role: wire.AccessAdmin, does: "give a certificate"},
	"PUT /v1/keys/trust":              {role: wire.AccessAdmin, does: "change whose certificates count"},
	"DELETE /v1/reservations/{id...}": {},
	"POST /v1/checks/arrival":         {},
	"POST /v1/checks/order":           {},
	"POST /v1/colo/build":             {},
	"POST /v1/colo/drop":              {},
	"POST /v1/colo/fence":             {},
	"POST /v1/colo/halt":              {},
	"POST /v1/colo/may":               {},
	"POST /v1/colo/medium":            {},
	"POST /v1/colo/promote":           {},
	"POST /v1/colo/read":              {},
	"POST /v1/colo/receive":           {},
	"POST /v1/colo/receive-attaching": {},
	"POST /v1/colo/sums":              {},
	"POST /v1/colo/suspend":           {},
	"POST /v1/colo/tpm":               {},
	"POST /v1/fences/run":             {},
	"POST /v1/keys/shared":            {},
	"POST /v1/orders":                 {},
	"POST /v1/orders/{id}/abort":      {},
	"POST /v1/reports":                {},
	"POST /v1/reservations":           {},
	"POST /v1/seat":                   {},
	"POST /v1/visits":                 {},
	"PUT /v1/guests/{domain}/pair":    {},
	"PUT /v1/guests/{uuid}/autostart": {},
	"PUT /v1/guests/{uuid}/group":     {},
}

// on registers the handler for a pattern, which must be in the table.
func (s *Server) on(pattern string, do http.HandlerFunc) {
	if _, ok := routes[pattern]; !ok {
		panic("api: " + pattern + " is not in the table of routes") // every test would fail
	}
	s.patterns = append(s.patterns, pattern)
	s.mux.HandleFunc(pattern, do)
}
