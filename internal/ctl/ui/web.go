package ui

import (
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/webui"
)

// PointForPage converts a restore point for the web UI, with the same size and note that ftctl points prints.
func PointForPage(point PointSummary, archive string) webui.Point {
	return webui.Point{Archive: archive, Number: point.Number, Taken: point.Taken, Size: phrase.Size(point.Bytes), Note: PointNote(point), Damaged: point.Damaged != ""}
}
