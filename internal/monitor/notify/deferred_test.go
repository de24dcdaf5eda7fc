package notify

import (
	"bufio"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/config"
)

// limitedServer takes five mails on a connection, like Exchange within a minute, and gives some recipients another answer than 250.
type limitedServer struct {
	mu      sync.Mutex
	answers map[string]string
	got     map[string]int
}

func (s *limitedServer) serve(c net.Conn) {
	defer c.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprint(c, "220 ready\r\n")
	var to []string
	taken := 0
	for in := bufio.NewScanner(c); in.Scan(); {
		answer := "250 ok"
		switch line := in.Text(); {
		case strings.HasPrefix(line, "MAIL") && taken == 5:
			fmt.Fprint(c, "421 4.4.2 too many mails\r\n")
			return
		case strings.HasPrefix(line, "MAIL"):
			to = nil
		case strings.HasPrefix(line, "RCPT"):
			user, _, _ := strings.Cut(strings.TrimPrefix(line, "RCPT TO:<"), "@")
			if refusal := s.answers[user]; refusal != "" {
				answer = refusal
			} else {
				to = append(to, user)
			}
		case line == "DATA":
			fmt.Fprint(c, "354 go on\r\n")
			for in.Scan() && in.Text() != "." {
				continue
			}
			taken++
			for _, user := range to {
				s.got[user]++
			}
		case line == "QUIT":
			answer = "221 bye"
		}
		fmt.Fprint(c, answer+"\r\n")
	}
}

// mailRig has a receiver with eight recipients, of which the server defers "full" and refuses "gone".
type mailRig struct {
	*limitedServer
	receivers *Receivers
	retries   []func()
}

func newMailRig(t *testing.T) *mailRig {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	r := &mailRig{limitedServer: &limitedServer{answers: map[string]string{"full": "452 4.2.2 mailbox full", "gone": "550 5.1.1 unknown"}, got: map[string]int{}}}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			r.serve(c)
		}
	}()
	settings := &config.Mail{Server: l.Addr().String(), From: "ftagent@example.org"}
	for _, user := range strings.Fields("full gone a b c d e f") {
		settings.To = append(settings.To, "Admin <"+user+"@example.org>")
	}
	r.receivers = NewReceivers([]config.Notify{{Name: "ops", Mail: settings}}, zerolog.Nop())
	r.receivers.after = func(_ time.Duration, do func()) { r.retries = append(r.retries, do) }
	if failure := r.receivers.Deliver(t.Context(), "ops", message()).Error; failure != "" {
		t.Fatalf("the sender would repeat the mail to all recipients: %s", failure)
	}
	return r
}

// retry runs the retries that are due, at most a number of times, and returns how many have run.
func (r *mailRig) retry(most int) (ran int) {
	for ; ran < most && len(r.retries) > 0; ran++ {
		next := r.retries[0]
		r.retries = r.retries[1:]
		next()
	}
	return ran
}

func TestEachRecipientGetsAMailOnce(t *testing.T) {
	r := newMailRig(t)
	r.retry(3)
	r.mu.Lock()
	clear(r.answers)
	r.mu.Unlock()
	if ran := r.retry(10); ran != 1 {
		t.Errorf("%d retries have run after the mailbox was emptied, want 1", ran)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if want := map[string]int{"full": 1, "a": 1, "b": 1, "c": 1, "d": 1, "e": 1, "f": 1}; !maps.Equal(r.got, want) {
		t.Errorf("got %v, want %v", r.got, want)
	}
}

func TestADeferredMailIsGivenUp(t *testing.T) {
	r := newMailRig(t)
	if ran := r.retry(1000); ran != deferredAttempts || r.receivers.deferred.Load() != 0 {
		t.Errorf("%d retries have run, and %d mails wait", ran, r.receivers.deferred.Load())
	}
	r = newMailRig(t)
	r.receivers.Replace(nil)
	if ran := r.retry(1000); ran != 1 {
		t.Errorf("%d retries have run for a receiver that was removed", ran)
	}
}
