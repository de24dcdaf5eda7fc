package daemon

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// Values of Options.Driver.
const (
	DriverRPC    = "rpc"    // DriverRPC speaks libvirt's RPC protocol in pure Go, and is always available.
	DriverNative = "native" // DriverNative uses libvirt's client library, and needs the build tag libvirt_native.
)

// Drivers returns the names of the drivers in this program.
func Drivers() []string {
	var names []string
	for name := range makers {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// CheckDriver returns an error if there is no driver with this name. An empty name means DriverRPC.
func CheckDriver(name string) error {
	if name == "" || name == ft.DriverNone || makers[name] != nil {
		return nil
	}
	if name == DriverNative {
		return errors.New("this ftagent was built without the native driver: use rpc, or build ftagent with make native (needs gcc, pkg-config and libvirt-dev)")
	}
	return fmt.Errorf("%q: want %s", name, strings.Join(Drivers(), " or "))
}

// Driver returns the name of the driver in use.
func (d *Daemon) Driver() string { return d.o.Driver }
