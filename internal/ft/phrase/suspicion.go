package phrase

import (
	"fmt"

	"ftagent/internal/ft"
)

// Suspicion describes backups of a guest that look like the work of ransomware.
func Suspicion(guest string, s ft.Suspicion) string {
	return fmt.Sprintf("%s wrote %s that does not compress, as ransomware does, so restore point %d is held", guest, Size(s.Bytes), s.Held)
}
