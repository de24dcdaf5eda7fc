package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/atomicfile"
)

// A boot does not wait for the checksums of its restore point, because reading all files would delay a disaster recovery by hours.
// This file checks them while the guest runs.

// checkedFile is in a recovery instance's directory once its restore point has been checked. It holds the instance's UUID, so that
// a check does not count for a later instance with the same name.
const checkedFile = "checked"

// Unchecked returns the guest's recovery instances whose restore point has not been checked since their boot.
func Unchecked(g store.Guest) []RecoveryInstance {
	return slices.DeleteFunc(RecoveryInstancesOf(g), func(r RecoveryInstance) bool {
		checked, _ := os.ReadFile(r.file(checkedFile)) // The file is missing until the check has ended.
		return string(checked) == r.UUID
	})
}

// Check compares the files of the instance's restore point with their checksums. If one is damaged, it records that in the
// archive, and returns store.ErrDamaged.
func (r RecoveryInstance) Check(ctx context.Context) error {
	release, err := r.original.Hold()
	if err != nil {
		return err
	}
	defer release()
	point, err := r.point()
	if err != nil {
		return err
	}
	result := r.original.Verify(ctx, point)
	if result != nil && !errors.Is(result, store.ErrDamaged) {
		return result
	}
	err = atomicfile.Write(r.file(checkedFile), []byte(r.UUID), 0o600)
	if errors.Is(err, fs.ErrNotExist) { // The instance was removed meanwhile.
		return result
	}
	return errors.Join(result, err)
}

// Damage returns a sentence about the instance if its restore point is known to be damaged, and otherwise an empty string.
func (r RecoveryInstance) Damage() string {
	point, err := r.point()
	if err != nil || point.Damaged == "" {
		return ""
	}
	return fmt.Sprintf("%s may have wrong data, because it was booted from the damaged restore point %d (%s)", r.Name, point.Number, point.Damaged)
}

// point returns the restore point from which the instance was booted.
func (r RecoveryInstance) point() (store.Point, error) {
	number, err := r.original.Pinned(r.Name)
	if err != nil {
		return store.Point{}, err
	}
	points, err := r.original.Points()
	if i := slices.IndexFunc(points, func(p store.Point) bool { return p.Number == number }); i >= 0 {
		return points[i], nil
	}
	return store.Point{}, errors.Join(err, fmt.Errorf("restore point %d of %s is missing", number, r.Name))
}
