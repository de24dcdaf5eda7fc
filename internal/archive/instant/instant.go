// Package instant captures the replicas of several guests at one instant. It has the archive's side (Instant and Member) and the
// side of a replica's host (Attendee). See "One instant for several guests" in ../DESIGN.md.
package instant

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft/phrase"
)

// MembersMax limits the guests of one instant, because their last passes all run at the same time.
const MembersMax = 32

// ErrTooMany is the reason why more than MembersMax guests get no common instant.
var ErrTooMany = fmt.Errorf("one instant can have at most %d guests", MembersMax)

// step is a state that all members must have reached before any of them continues.
type step int

// The steps of a pass, in their order.
const (
	prepared step = iota // the scratch files exist, so that no guest is frozen for longer than necessary
	frozen               // any freeze has succeeded or failed; a freeze needs writes, so it must precede all holds
	refrozen             // each freeze that had to wait for a slower one was repeated
	locked               // only the hold and the start of the capture remain
	captured             // the writes are held, and the capture has started
)

// stepTimeouts is how long the archive waits for the other members at each step. The replica is locked or its writes are held
// during the last two.
var stepTimeouts = [...]time.Duration{
	prepared: 20 * time.Second, frozen: 20 * time.Second, refrozen: 20 * time.Second, locked: 2 * time.Second, captured: 2 * time.Second,
}

// arrival is a host's message that it has reached the next step, which the archive answers with a verdict. If Left is set, the
// guest cannot take part for that reason, and the host expects no answer.
type arrival struct {
	Arrived bool   `json:"arrived"`
	Left    string `json:"left,omitempty"`
}

// verdict tells a host whether all members have reached a step. If they have not, the host finishes its pass on its own.
type verdict struct {
	Together bool `json:"together"`
}

// Instant is one attempt to take restore points of several guests at one instant. It is a series of meetings, at each of which
// every member waits for all others. Once a member has left or is late, all later meetings fail.
type Instant struct {
	ID    string
	names []string

	mu       sync.Mutex
	next     *meeting
	separate string // why the attempt has failed, or empty
}

type meeting struct {
	arrived map[int]bool // by the index of the member
	beganAt time.Time
	ended   chan struct{} // closed when all have arrived, or the attempt has failed
	Meeting
}

// Meeting is the result of Member.Meet, which is the same for all members.
type Meeting struct {
	Together bool          // all members have arrived
	At       time.Time     // when the last one arrived
	After    time.Duration // the time since the previous meeting
}

// New returns an attempt for the guests with the given names.
func New(names []string) *Instant {
	return &Instant{ID: rand.Text(), names: names, next: newMeeting()}
}

func newMeeting() *meeting {
	return &meeting{arrived: map[int]bool{}, beganAt: time.Now(), ended: make(chan struct{})}
}

// Abandon makes the current and all later meetings fail. Only the first reason is kept.
func (i *Instant) Abandon(reason string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.abandon(reason)
}

func (i *Instant) abandon(reason string) {
	if i.separate == "" {
		i.separate = reason
		close(i.next.ended)
	}
}

// Separate returns why the attempt has failed, or an empty string.
func (i *Instant) Separate() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.separate
}

// Member is the part that one guest has in an Instant.
type Member struct {
	*Instant
	Index int // the position of the guest's name in the argument of New
}

// Leave abandons the attempt, because this guest cannot take part.
func (m Member) Leave(reason string) { m.Abandon(DescribeLeaving(m.names[m.Index], reason)) }

// DescribeLeaving returns why restore points are separate if one guest cannot take part for the given reason.
func DescribeLeaving(guest, reason string) string {
	return fmt.Sprintf("%s could not take part (%s)", guest, reason)
}

// Meet waits until all members have called Meet as often as this one, and abandons the attempt after the timeout.
func (m Member) Meet(ctx context.Context, timeout time.Duration) Meeting {
	current := m.arrive()
	_, _ = clock.Receive(ctx, timeout, current.ended) // the meeting shows whether the wait has succeeded
	m.mu.Lock()
	defer m.mu.Unlock()
	if !current.Together {
		m.abandon(phrase.SomeOf(m.absentFrom(current)) + " did not get ready in time")
	}
	return current.Meeting
}

func (m Member) arrive() *meeting {
	m.mu.Lock()
	defer m.mu.Unlock()
	current := m.next
	current.arrived[m.Index] = true
	if m.separate == "" && len(current.arrived) == len(m.names) {
		current.Meeting = Meeting{Together: true, At: time.Now(), After: time.Since(current.beganAt)}
		close(current.ended)
		m.next = newMeeting()
	}
	return current
}

func (i *Instant) absentFrom(current *meeting) (names []string) {
	for index, name := range i.names {
		if !current.arrived[index] {
			names = append(names, name)
		}
	}
	return names
}

// ReceiveOffer leads a host through the steps of a pass that has stream.Pass.Instant set, and then returns the host's offer. A
// host that cannot take part, or does not know that key, sends its offer early.
func (m Member) ReceiveOffer(ctx context.Context, conn *stream.Conn) (offer stream.Offer, err error) {
	for _, timeout := range stepTimeouts {
		var message struct {
			stream.Offer
			arrival
		}
		if err := conn.Receive(&message); err != nil {
			return offer, err
		}
		if !message.Arrived || message.Left != "" {
			m.Leave(cmp.Or(message.Left, "the host of its replica needs an upgrade, or has to read all data again"))
		}
		if !message.Arrived {
			return message.Offer, nil
		}
		if message.Left != "" {
			break
		}
		isTogether := m.Meet(ctx, timeout).Together
		if err := conn.Send(verdict{Together: isTogether}); err != nil {
			return offer, err
		}
		if !isTogether {
			break
		}
	}
	err = conn.Receive(&offer)
	return offer, err
}
