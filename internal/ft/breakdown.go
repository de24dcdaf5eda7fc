package ft

import "fmt"

// Breakdown is the reason why a mirrored guest needs a new QEMU process although its process has not exited. With the leader's
// permission, the guest's host terminates that process, and the guest then counts as crashed.
type Breakdown string

// The breakdowns.
const (
	BreakdownNone Breakdown = ""
	// BreakdownHang means that the guest's QEMU, or one of its mirrored disks, has not responded for two minutes.
	BreakdownHang Breakdown = "hung"
	// BreakdownHangInJob is like BreakdownHang, but libvirt has a job for the guest, such as a dump, a save or a snapshot. Nothing shows
	// whether QEMU hangs or is busy with that job, so the process is never terminated automatically.
	BreakdownHangInJob Breakdown = "hung-in-job"
	// BreakdownIOError means that a mirrored disk has failed, and that the guest has received the error because its process was
	// started without an error policy. Its file systems may be read-only until it boots again.
	BreakdownIOError Breakdown = "io-error"
)

// Text describes the breakdown of a guest on the given host, as a clause in which "it" is the guest.
func (b Breakdown) Text(on HostID) string {
	if b == BreakdownIOError {
		return fmt.Sprintf("it has received an I/O error from its failed disk on %s", on)
	}
	return fmt.Sprintf("its QEMU or its disk on %s has not responded for two minutes", on)
}

// ErrorPolicyStop is the value of libvirt's error_policy with which a failed read or write pauses the guest, instead of being
// reported to it. QEMU repeats the request when the guest is resumed.
const ErrorPolicyStop = "stop"
