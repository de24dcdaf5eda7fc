package rollback

import (
	"errors"
	"testing"

	"ftagent/internal/ft/wire"
)

func TestThePreviewPredictsThatThereIsNoUndo(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.archive.refusal = errors.New("max_requested allows no more")
		preview, err := w.restorer.Preview(w.t.Context(), w.request(wire.RestorePrepare, point))
		must(w.t, err)
		if actual := w.mustSend(wire.RestorePrepare, point).NoUndo; actual == "" || preview.NoUndo != actual {
			w.t.Errorf("the preview has the reason %q, and the rollback has %q", preview.NoUndo, actual)
		}
		notes, err := w.preview(point)
		must(w.t, err)
		wantText(w.t, notes, "could not be undone", "max_requested allows no more")
	})
}
