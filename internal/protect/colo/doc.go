// Package colo protects a guest by running it in lock-step on two hosts, with QEMU's COLO.
//
// The command sequences come from QEMU's docs/COLO-FT.txt and from measurements on Debian's QEMU 7.2, with two changes.
// The secondary's disk is a plain NBD child of the quorum, which accepts writes at once. And the filters stay off until
// COLO runs, so that the guest keeps serving while its memory is copied.
package colo
