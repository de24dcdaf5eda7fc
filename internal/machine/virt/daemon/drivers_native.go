//go:build libvirt_native

package daemon

import (
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/driver/native"
	"ftagent/internal/machine/virt/driver/rpc"
)

// makers holds the constructor of each driver in this build, by the driver's name.
var makers = map[string]func(driver.Options) (driver.Driver, error){DriverRPC: rpc.New, DriverNative: native.New}
