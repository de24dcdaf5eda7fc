package daemon

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// ErrNoGuest means that this host's libvirt does not know the UUID. The guest may be on another host.
var ErrNoGuest = errors.New("no such guest on this host")

// Error is a definite answer from libvirt that it has refused or failed to do something. In contrast, ErrNoAnswer and
// ErrNotConnected leave the outcome unknown.
type Error struct {
	Code    int    // Code is a virErrorNumber.
	Message string // Message is libvirt's own text.
}

func (e *Error) Error() string {
	if strings.HasSuffix(e.Message, "domain is not running") { // Any call can hit a guest that its user has just stopped.
		return "the guest is not running"
	}
	return fmt.Sprintf("%s (libvirt error %d)", text.Verbatim(e.Message), e.Code)
}

// Reason returns libvirt's message. Packages that do not import virt use it through an interface.
func (e *Error) Reason() string { return e.Message }

// IsCode reports whether err is an answer from libvirt with this code.
func IsCode(err error, code libvirt.ErrorNumber) bool {
	var e *Error
	return errors.As(err, &e) && e.Code == int(code)
}

func noAnswer(socket string, after time.Duration) error {
	return driver.Errorf(driver.ErrNoAnswer, "libvirt does not answer on %s (%v)", socket, after)
}

// noAnswerTo returns the timeout error for a task connection. The daemon may be healthy and only waiting for a guest's QEMU, a
// job or storage. It is unknown whether the call was executed.
func noAnswerTo(what, socket string, after time.Duration) error {
	return driver.Errorf(driver.ErrNoAnswer, "libvirt on %s did not answer within %v: %s", socket, after, what)
}

func noSocket(paths, advice string) error {
	return driver.Errorf(driver.ErrNoSocket, "libvirt is not running: no socket %s (%s)", paths, advice)
}
