package gossip

import (
	"fmt"
	"testing"

	"ftagent/test/golden"
)

// Messages and node metadata have the form that they were released with. A state contains the three other messages.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.Text("version and kinds", fmt.Sprintf("%d availability=%c leadership=%c goodbye=%c state=%c", messageVersion, kindAvailability, kindLeadership, kindGoodbye, kindState))
	f.JSON("state", new(wireState))
	f.JSON("node metadata", new(wireMeta))
}
