// Package qemusim simulates hosts with libvirt and QEMU in memory, as far as protected guests need them. It refuses the same
// commands as the real ones. It never waits and starts no goroutines, so that both tests and the simulator can use it.
package qemusim
