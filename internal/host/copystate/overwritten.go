package copystate

import "ftagent/internal/base/statefile"

// A power failure may bring back the metadata from before a resync, although the resync has already changed the images. This
// file durably records which generation of a copy has been overwritten, so that no failover starts a mixture of two states.

const overwrittenPrefix = "overwritten-"

// overwritten is the content of the file overwritten-UUID.json.
type overwritten struct {
	Generation int `json:"generation"`
}

// Overwritten returns the generation of a guest's copy that an unfinished resync has begun to overwrite, or 0.
func (s *Store) Overwritten(uuid string) int {
	record, _ := statefile.Load[overwritten](s.files, fileOf(overwrittenPrefix, uuid)) // Without a record, the metadata decide.
	return record.Generation
}

// BeginOverwriting records that a resync is about to overwrite the copy of a generation. Once it has returned nil, the record
// survives a power failure.
func (s *Store) BeginOverwriting(uuid string, generation int) error {
	return statefile.Save(s.files, fileOf(overwrittenPrefix, uuid), overwritten{Generation: generation})
}

// EndOverwriting removes that record, when the images are complete again or are gone.
func (s *Store) EndOverwriting(uuid string) error {
	if s.Overwritten(uuid) == 0 {
		return nil
	}
	return s.files.Remove(fileOf(overwrittenPrefix, uuid))
}
