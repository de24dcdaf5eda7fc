package ft

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// ClusterID identifies a cluster regardless of its name and members. It is stored in the ledger (the replicated cluster state).
// It is empty if it is unknown.
//
// A new cluster's ID is a random stem. If the ledger is lost and recreated, the ID becomes STEM-COUNT-RANDOM, so that hosts can
// tell the successor of their cluster from an unrelated one.
type ClusterID string

// NewClusterID creates the ID for a new ledger. previous is the ID of the cluster that the host was in before, if any. In that
// case the ledger is being recreated, and the new ID succeeds the previous one: it has the same stem and a higher number.
func NewClusterID(previous ClusterID) ClusterID {
	b := make([]byte, 4)
	_, _ = rand.Read(b) // never fails
	id := hex.EncodeToString(b)
	if previous != "" {
		stem, n := previous.parts()
		id = fmt.Sprintf("%s-%d-%s", stem, n+1, id)
	}
	return ClusterID(id)
}

// parts returns the stem of an ID, and the number of times that the ledger was recreated. An ID with two fields has no number, and
// counts as recreated once.
func (c ClusterID) parts() (stem string, recreations int) {
	fields := strings.Split(string(c), "-")
	if len(fields) > 1 {
		recreations = 1
	}
	if len(fields) > 2 {
		recreations, _ = strconv.Atoi(fields[1]) // An invalid number counts as 0, as if the ledger had never been recreated.
	}
	return fields[0], recreations
}

// Succeeds reports whether c is a later ID of the same cluster as o, assigned when the ledger was recreated.
func (c ClusterID) Succeeds(o ClusterID) bool {
	stem, recreations := c.parts()
	otherStem, otherRecreations := o.parts()
	return stem != "" && stem == otherStem && recreations > otherRecreations
}

// Apart reports whether both IDs are known and differ, which means that they belong to different clusters.
func (c ClusterID) Apart(o ClusterID) bool { return c != "" && o != "" && c != o }

// ApartText returns the message that two hosts belong to different clusters.
func ApartText(host HostID, hostCluster ClusterID, here HostID, ourCluster ClusterID) string {
	return fmt.Sprintf("%s belongs to cluster %s, but %s belongs to cluster %s", host, hostCluster, here, ourCluster)
}
