package server

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestOnlyAWriteAfterARestIsAnotherProgramsWrite(t *testing.T) {
	count := func(activation string, bytes int64) ft.FileStat { return ft.FileStat{Device: activation, Bytes: bytes} }
	for name, tt := range map[string]struct {
		eachSecond []ft.FileStat
		want       bool
	}{
		"a repair":                      {[]ft.FileStat{count("a", 5), count("a", 5), count("a", 6)}, true},
		"the cache is written out":      {[]ft.FileStat{count("a", 5), count("a", 6), count("a", 7), count("a", 7)}, false},
		"a snapshot":                    {[]ft.FileStat{count("a", 5), count("a", 5), {Device: "a", Bytes: 5, Inode: 9}}, false},
		"a new activation":              {[]ft.FileStat{count("a", 5), count("a", 5), count("b", 0)}, false},
		"a repair after the activation": {[]ft.FileStat{count("a", 5), count("a", 5), count("b", 0), count("b", 5)}, true},
	} {
		var watch deviceWatch
		got := false
		for second, current := range tt.eachSecond {
			got = watch.observe(time.Unix(int64(second), 0), current) || got
		}
		if got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}
