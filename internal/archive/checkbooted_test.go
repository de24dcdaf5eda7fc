package archive

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/archive/store/storetest"
)

func TestABootedRestorePointIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workerWithPassphrase(t)
		publishWithTPM(t, w)
		publishWithTPM(t, w)
		must(t, os.WriteFile(w.guest.File(1, store.Definition), []byte("rot"), 0o600))
		problems := func() string {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			w.runBootedChecks(ctx)
			return strings.Join(w.archive.report().Problems, "\n")
		}
		must(t, storetest.Boot(w.guest, "intact", 2))
		if got := problems(); got != "" {
			t.Errorf("after the boot of an intact restore point: %s", got)
		}
		must(t, storetest.Boot(w.guest, "rotten", 1))
		const want = "rotten may have wrong data, because it was booted from the damaged restore point 1 (00000001.xml has changed)"
		if got := problems(); !strings.Contains(got, want) || len(w.archive.bootedProblems()) != 1 {
			t.Errorf("got %q, want %q", got, want)
		}
		must(t, os.RemoveAll(w.guest.RestoredDir("rotten")))
		if got := problems(); strings.Contains(got, "wrong data") || !strings.Contains(got, "are damaged") {
			t.Errorf("after the guest's removal: got %q, want only the damaged restore point", got)
		}
	})
}
