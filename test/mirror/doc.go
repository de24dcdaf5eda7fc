// Package mirror tests with real QEMU processes and the real relay, but without libvirt and without the lab, that a replica has
// every write that its guest was told is done. Its tests have the build tag lab: make kills.
package mirror
