package address_test

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// The manual's commands connect the bridges of three hosts in different subnets.
func TestTheManualsVXLAN(t *testing.T) {
	tier.Check(t)
	page, err := os.ReadFile("../../docs/networking.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^    ip link add br-guests.*\n(    .*\n)+`).FindString(string(page))
	router := newMachine(t)
	router.must("echo 1 >/proc/sys/net/ipv4/ip_forward")
	var hosts []*machine
	for i, address := range []string{"192.0.2.11", "198.51.100.12", "203.0.113.13"} {
		host := newMachine(t)
		hosts = append(hosts, host)
		number := strconv.Itoa(i + 1)
		gateway := address[:strings.LastIndex(address, ".")] + ".1"
		router.must("ip link add port" + number + " up type veth peer name eth0 netns " + host.thread + "; ip addr add " + gateway + "/24 dev port" + number)
		host.must("ip addr add " + address + "/24 dev eth0; ip link set eth0 up; ip route add default via " + gateway)
		host.must(strings.NewReplacer("192.0.2.11", address, address, "192.0.2.11").Replace(commands))
		host.must("ip addr add 10.0.0." + number + "/24 dev br-guests")
		host.serve(":80")
	}
	for i, host := range hosts {
		next := "10.0.0." + strconv.Itoa((i+1)%len(hosts)+1)
		if got, want := host.seenAs(next+":80"), "10.0.0."+strconv.Itoa(i+1); got != want {
			t.Errorf("%s sees its neighbour as %q, want %q", next, got, want)
		}
	}
}
