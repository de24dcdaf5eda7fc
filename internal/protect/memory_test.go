package protect

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The copy of memory begins with a short limit for the guest's pause. A guest that changes too much for that would
// otherwise stay unprotected for ever.
func TestAGuestThatChangesMuchIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protectedAs(t, shapes["several of both"])
		w.primary().Rest = 2 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := w.carry(ctx, t, coloOrder("x", "y"), false); err != nil {
			t.Fatal(err)
		}
		w.wantProtectedOn(t, "y")
	})
}
