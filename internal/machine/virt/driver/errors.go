package driver

import (
	"errors"
	"fmt"
)

// ErrNoAnswer means that libvirt did not answer a call in time: the daemon hangs, or the call waits for something that
// does. The connection is closed. It is not known whether the daemon has carried out the call, or still will.
var ErrNoAnswer = errors.New("libvirt does not answer")

// ErrNotConnected means that the libvirt daemon does not run, or has closed the connection. Run reconnects
// automatically.
var ErrNotConnected = errors.New("no connection to libvirt")

// ErrNoSocket is ErrNotConnected on a host that has no socket of libvirt at all, perhaps because libvirt is not installed.
var ErrNoSocket = fmt.Errorf("%w: no socket", ErrNotConnected)

// ErrClosed is the error of a connection that the client has closed itself.
var ErrClosed = Errorf(ErrNotConnected, "the libvirt client has closed the connection")

// linkError reports a broken or unresponsive connection. kind is the sentinel error that it matches.
type linkError struct {
	kind error
	text string
}

// Unanswered signals that libvirt has neither confirmed nor refused the call. Packages that do not import virt use it through
// an interface.
func (e *linkError) Unanswered() bool { return true }

func (e *linkError) Error() string        { return e.text }
func (e *linkError) Is(target error) bool { return errors.Is(e.kind, target) }

// Errorf returns the error of a broken or unresponsive connection. It matches kind, which is one of the errors above.
func Errorf(kind error, format string, args ...any) error {
	return &linkError{kind, fmt.Sprintf(format, args...)}
}
