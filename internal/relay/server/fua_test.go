package server_test

import (
	"testing"

	"ftagent/internal/relay/nbd"
)

// QEMU 10.0 skips the sync of a write with FUA that follows a flush. The replicas of all these tests ignore FUA.
func TestNothingReliesOnFUA(t *testing.T) {
	tests := []struct {
		name  string
		write func(*checked) error
		want  byte
	}{
		{name: "a write with FUA", want: 2, write: func(c *checked) error {
			return c.disk.Do(nbd.Request{Command: nbd.Write, Flags: nbd.FUA}, filled(2, page))
		}},
		{name: "zeroes with FUA", want: 0, write: func(c *checked) error {
			return c.disk.Do(nbd.Request{Command: nbd.WriteZeroes, Flags: nbd.FUA, Length: page}, nil)
		}},
		{name: "a write of a mirror job", want: 2, write: func(c *checked) error { return <-write(c.dial(c.guest.WriteThroughExport("vda")), 2) }},
		{name: "a repair", want: 2, write: func(c *checked) error { return <-c.compare(2) }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newChecked(t, 1)
			c.must(c.disk.Flush())
			c.must(tt.write(c))
			c.begins(c.replica.Durable("a"), tt.want)
		})
	}
}
