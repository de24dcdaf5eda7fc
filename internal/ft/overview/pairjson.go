package overview

import (
	"encoding/json"

	"ftagent/internal/ft"
)

// A pair's status has its secondaries in JSON in the same form as an ft.Pair.

// pairStatusFields has the fields of PairStatus without its JSON methods.
type pairStatusFields PairStatus

// pairStatusJSON is the JSON form of a PairStatus.
type pairStatusJSON struct {
	Name      string          `json:"name"`
	Mechanism ft.Mechanism    `json:"mechanism"`
	Primary   *InstanceStatus `json:"primary"`
	Secondary *InstanceStatus `json:"secondary"` // the instance that can take over, or null if there is none
	// The additional replicas of a mirrored guest. Omitted if there are none.
	Others []InstanceStatus `json:"others,omitempty"`
	pairStatusFields
}

// MarshalJSON writes the JSON form of the pair's status.
func (l PairStatus) MarshalJSON() ([]byte, error) {
	j := pairStatusJSON{Name: l.Name, Mechanism: l.Mechanism, Primary: l.Primary, pairStatusFields: pairStatusFields(l)}
	j.Secondary, j.Others = ft.SplitSecondaries(l.Secondaries)
	return ft.MarshalUnescaped(j)
}

// UnmarshalJSON reads the JSON form of a pair's status.
func (l *PairStatus) UnmarshalJSON(b []byte) error {
	var j pairStatusJSON
	err := json.Unmarshal(b, &j)
	*l = PairStatus(j.pairStatusFields)
	l.Name = j.Name
	l.Mechanism = j.Mechanism
	l.Primary = j.Primary
	l.Secondaries = ft.JoinSecondaries(j.Secondary, j.Others)
	return err
}
