package store

import (
	"os"
	"time"
)

// Unheld is the Retention for a guest whose backups are deleted. It keeps only the restore points that have a hold at the time Now.
type Unheld struct{ Now time.Time }

// Expired implements Retention.
func (u Unheld) Expired(points []Point) (numbers []int) {
	for _, p := range points {
		if !p.IsHeld(u.Now) {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers
}

// RemoveIfEmpty removes the guest's directory if it has neither a restore point nor a booted guest. That includes an unfinished backup
// and the results of test boots, so the cluster must no longer offer the guest.
func (g Guest) RemoveIfEmpty() error {
	return g.unlessHeld(func() error {
		return g.withChangeLock(func() error {
			inventory, err := g.readInventory()
			if err != nil || len(inventory.Points())+len(g.Booted()) > 0 {
				return err
			}
			return os.RemoveAll(g.Dir)
		})
	})
}
