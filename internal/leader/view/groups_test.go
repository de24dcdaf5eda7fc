package view

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

func dbMark(version int, names ...string) *ft.GroupMetadata {
	m := &ft.GroupMetadata{Name: "db", Keep: 2, Version: version}
	for _, n := range names {
		m.Members = append(m.Members, ft.GroupGuest{UUID: "u-" + n, Name: n})
	}
	return m
}

func TestGroupsOf(t *testing.T) {
	demand := ft.Resources{CPU: 2, MemoryMiB: 1024}
	runs := func(name string, m *ft.GroupMetadata) ft.Guest {
		return ft.Guest{UUID: "u-" + name, Name: name, State: ft.GuestRunning, Demand: demand, Group: m}
	}
	as := func(g ft.Guest, s ft.GuestState) ft.Guest { g.State = s; return g }
	in := func(g ft.Guest, pair string, role ft.Role, how ft.Mechanism) ft.Guest {
		g.Pair = &ft.PairMetadata{Name: pair, Role: role, Mechanism: how}
		return g
	}
	now := dbMark(2, "pg-1", "pg-2", "pg-3")
	member := func(name string, host ft.HostID, down string) ft.GroupMember {
		m := ft.GroupMember{Instance: ft.Instance{Domain: name, Host: host, UUID: "u-" + name}, Down: down}
		if host != "" {
			m.Demand = demand
		}
		return m
	}
	for _, tt := range []struct {
		name  string
		hosts []ft.HostView
		want  []ft.GroupMember
	}{
		{"one has the metadata, and an agent that knows none", []ft.HostView{
			{Host: "a", Guests: []ft.Guest{runs("pg-1", now)}}, {Host: "b", Guests: []ft.Guest{runs("pg-2", nil)}},
		}, []ft.GroupMember{member("pg-1", "a", ""), member("pg-2", "b", ""), member("pg-3", "", "")}},
		{"old metadata", []ft.HostView{
			{Host: "a", Guests: []ft.Guest{runs("pg-9", dbMark(1, "pg-1", "pg-8", "pg-9")), runs("pg-1", now)}},
			{Host: "b", Guests: []ft.Guest{runs("pg-2", now), as(runs("pg-3", now), ft.GuestShutOff)}},
		}, []ft.GroupMember{member("pg-1", "a", ""), member("pg-2", "b", ""), member("pg-3", "b", "shut-off")}},
		{"on its way, and gone from a dead host", []ft.HostView{
			{Host: "a", Guests: []ft.Guest{as(runs("pg-1", now), ft.GuestIncoming), runs("pg-2", now)}},
			{Host: "b", Guests: []ft.Guest{runs("pg-1", now)}},
			{Host: "c", State: ft.StateDead, Guests: []ft.Guest{runs("pg-2", now), runs("pg-3", now)}},
		}, []ft.GroupMember{member("pg-1", "b", ""), member("pg-2", "a", ""), member("pg-3", "c", "")}},
		{"mirrored: the replica is not a member", []ft.HostView{
			{Host: "a", Guests: []ft.Guest{in(runs("pg-1", now), "pg-1", ft.RoleSecondary, ft.MechanismMirror), runs("pg-2", now)}},
			{Host: "b", Guests: []ft.Guest{in(runs("pg-1", now), "pg-1", ft.RolePrimary, ft.MechanismMirror), runs("pg-3", now)}},
		}, []ft.GroupMember{func() ft.GroupMember { m := member("pg-1", "b", ""); m.Pair = "pg-1"; return m }(), member("pg-2", "a", ""), member("pg-3", "b", "")}},
	} {
		got, alarms := groupsOf(tt.hosts, nil)
		if diff := cmp.Diff([]ft.Group{{Name: "db", Keep: 2, Members: tt.want}}, got); diff != "" || len(alarms) > 0 {
			t.Errorf("%s: alarms %v, -want +got:\n%s", tt.name, alarms, diff)
		}
	}
	bad := []ft.HostView{{Host: "a", Guests: []ft.Guest{{Name: "pg-1", GroupError: "metadata: group: no"}}}}
	if got, alarms := groupsOf(bad, nil); len(got) != 0 || len(alarms) != 1 || alarms[0].Code != ft.AlarmMetadata || alarms[0].Text != "guest pg-1 on a: metadata: group: no" {
		t.Errorf("malformed metadata: got %v, %v", got, alarms)
	}
}
