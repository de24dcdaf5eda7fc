package restore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/store"
	"ftagent/internal/ft/wire"
)

func testGuestName(g store.Guest) string { return "ftagent-test-point-" + g.UUID }

// TestBoot boots a restore point as a transient guest without a network. Call SweepTestBoot afterwards.
func TestBoot(ctx context.Context, r Request, wait time.Duration, log zerolog.Logger) (result wire.TestBoot) {
	r.Name = testGuestName(r.Guest)
	r.Networks = definition.Networks{}
	guest, err := r.install(ctx)
	if err == nil {
		// The start is not cancelled, because libvirt could then still start the guest after SweepTestBoot has run.
		err = r.start(context.WithoutCancel(ctx), "create", guest.file(DefinitionFile))
	}
	if err == nil {
		result.Result, err = guest.Await(ctx, wait)
		var screenshotErr error // a missing screenshot does not affect the result
		if result.Screenshot, screenshotErr = guest.screenshot(ctx); screenshotErr != nil {
			log.Info().Err(screenshotErr).Msg("the test guest's screen was not saved")
		}
	}
	if err != nil {
		result.Result = wire.TestBootFailed
		result.Error = err.Error()
	}
	return result
}

// SweepTestBoot removes the remains of a guest's test boot, including one that an earlier process started.
func SweepTestBoot(ctx context.Context, g store.Guest) error { return sweep(ctx, g, testGuestName(g)) }

// sweep removes a guest that was booted from one of g's restore points, however far its boot has got.
func sweep(ctx context.Context, g store.Guest, name string) error {
	guest, err := OpenRecoveryInstance(g, name)
	if errors.Is(err, fs.ErrNotExist) { // Nothing was passed to libvirt yet.
		return os.RemoveAll(g.RestoredDir(name))
	} else if err != nil {
		return err
	}
	return guest.Remove(ctx)
}
