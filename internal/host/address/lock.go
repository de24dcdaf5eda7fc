package address

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// An agent makes one call at a time for each guest, but the call of an agent that has exited may still be running. The helpers
// therefore share a lock file for each guest. Each helper writes a random ticket into the file before it waits for the lock, and
// gives up when it finds another ticket there. So the newest call wins, and a hung hook does not delay the next agent.

// lockPollEvery is how often a helper tries to get the lock, and checks its ticket.
const lockPollEvery = 50 * time.Millisecond

// lockGuest waits until no other helper runs a hook for the guest. It calls superseded if a newer call arrives before unlock is
// called. superseded must end ctx.
func lockGuest(ctx context.Context, dir, uuid string, superseded func()) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(dir, uuid), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	unlock = func() {
		cancel()
		watcher.Wait()
		_ = file.Close() // releases the lock, and the content does not have to last
	}
	ticket := rand.Text()
	if _, err = file.WriteAt([]byte(ticket), 0); err == nil {
		watcher.Go(func() {
			if pollUntil(ctx, func() bool { return hasOtherTicket(file, ticket) }) {
				superseded()
			}
		})
		err = awaitLock(ctx, file)
	}
	if err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

func awaitLock(ctx context.Context, file *os.File) (err error) {
	isFree := func() bool {
		err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		return !errors.Is(err, syscall.EWOULDBLOCK)
	}
	if !pollUntil(ctx, isFree) {
		return errors.New("an earlier call is still running")
	}
	return err
}

func hasOtherTicket(file *os.File, ticket string) bool {
	found := make([]byte, len(ticket))
	_, err := file.ReadAt(found, 0)
	return err == nil && string(found) != ticket
}

// pollUntil waits until condition returns true. It returns false if ctx ends first.
func pollUntil(ctx context.Context, condition func() bool) bool {
	tick := time.NewTicker(lockPollEvery)
	defer tick.Stop()
	for !condition() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}
