package decide

import "ftagent/internal/ft"

func dbMark(version int, names ...string) *ft.GroupMetadata {
	m := &ft.GroupMetadata{Name: "db", Keep: 2, Version: version}
	for _, n := range names {
		m.Members = append(m.Members, ft.GroupGuest{UUID: "u-" + n, Name: n})
	}
	return m
}
