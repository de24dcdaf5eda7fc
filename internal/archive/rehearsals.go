package archive

import (
	"path/filepath"

	"ftagent/internal/archive/store"
	"ftagent/internal/monitor/bootlog"
)

// RehearsalLog returns the directory with the results of a guest's rehearsals, whether they ran on the archive or in the cluster.
func RehearsalLog(g store.Guest) bootlog.Dir { return bootlog.Dir(filepath.Join(g.Dir, "rehearsals")) }
