package ft

import (
	"bytes"
	"encoding/json"
	"fmt"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// In memory, the secondaries of a pair are one list. JSON has the first of them under the key `secondary`, and the rest under
// `others`. Only this file knows that form. Its types repeat the fields that precede those keys, so that the keys keep their order.

// pairFields and pairStatusFields have the fields of Pair and PairStatus without their JSON methods.
type (
	pairFields       Pair
	pairStatusFields PairStatus
)

// pairJSON is the JSON form of a Pair.
type pairJSON struct {
	Name      string    `json:"name"`
	Mechanism Mechanism `json:"mechanism"`
	Primary   *Instance `json:"primary"`
	// The instance that can take over. It is nil if there is none, in which case the pair is unprotected.
	Secondary *Instance `json:"secondary"`
	Off       *Instance `json:"off,omitempty"`
	// Others lists the additional replicas of a mirrored guest, each on a different host. Omitted if there are none.
	Others []Instance `json:"others,omitempty"`
	pairFields
}

func (p Pair) toJSON() pairJSON {
	j := pairJSON{Name: p.Name, Mechanism: p.Mechanism, Primary: p.Primary, Off: p.Off, pairFields: pairFields(p)}
	j.Secondary, j.Others = splitSecondaries(p.Secondaries)
	return j
}

func (j *pairJSON) toPair() Pair {
	p := Pair(j.pairFields)
	p.Name = j.Name
	p.Mechanism = j.Mechanism
	p.Primary = j.Primary
	p.Off = j.Off
	p.Secondaries = joinSecondaries(j.Secondary, j.Others)
	return p
}

// MarshalJSON writes the pair's JSON form.
func (p Pair) MarshalJSON() ([]byte, error) { return marshalUnescaped(p.toJSON()) }

// UnmarshalJSON reads the pair's JSON form.
func (p *Pair) UnmarshalJSON(b []byte) error {
	var j pairJSON
	err := json.Unmarshal(b, &j)
	*p = j.toPair()
	return err
}

// UnmarshalJSONFrom is like UnmarshalJSON, but keeps the options of the decoder, so that a strict decoder also rejects an
// unknown key inside a pair. It reads what users have written, so it also rejects additional replicas without a first one.
func (p *Pair) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	var j pairJSON
	if err := jsonv2.UnmarshalDecode(d, &j); err != nil {
		return err
	}
	if j.Secondary == nil && len(j.Others) > 0 {
		return SnapshotErrorf("others", "these are additional replicas, but the first replica is missing")
	}
	*p = j.toPair()
	return nil
}

// pairStatusJSON is the JSON form of a PairStatus.
type pairStatusJSON struct {
	Name      string          `json:"name"`
	Mechanism Mechanism       `json:"mechanism"`
	Primary   *InstanceStatus `json:"primary"`
	Secondary *InstanceStatus `json:"secondary"` // the instance that can take over, or null if there is none
	// The additional replicas of a mirrored guest. Omitted if there are none.
	Others []InstanceStatus `json:"others,omitempty"`
	pairStatusFields
}

// MarshalJSON writes the JSON form of the pair's status.
func (l PairStatus) MarshalJSON() ([]byte, error) {
	j := pairStatusJSON{Name: l.Name, Mechanism: l.Mechanism, Primary: l.Primary, pairStatusFields: pairStatusFields(l)}
	j.Secondary, j.Others = splitSecondaries(l.Secondaries)
	return marshalUnescaped(j)
}

// UnmarshalJSON reads the JSON form of a pair's status.
func (l *PairStatus) UnmarshalJSON(b []byte) error {
	var j pairStatusJSON
	err := json.Unmarshal(b, &j)
	*l = PairStatus(j.pairStatusFields)
	l.Name = j.Name
	l.Mechanism = j.Mechanism
	l.Primary = j.Primary
	l.Secondaries = joinSecondaries(j.Secondary, j.Others)
	return err
}

// splitSecondaries returns the values of the keys `secondary` and `others`.
func splitSecondaries[T any](all []T) (first *T, others []T) {
	if len(all) == 0 {
		return nil, nil
	}
	return &all[0], all[1:]
}

// joinSecondaries is the inverse of splitSecondaries.
func joinSecondaries[T any](first *T, others []T) (all []T) {
	if first != nil {
		all = append(all, *first)
	}
	return append(all, others...)
}

// secondaryPath returns the JSON path, within its pair, of the secondary with index i.
func secondaryPath(i int) string {
	if i == 0 {
		return "secondary"
	}
	return fmt.Sprintf("others[%d]", i-1)
}

// marshalUnescaped is like json.Marshal, but leaves <, > and & as they are. The encoder that calls a MarshalJSON method escapes
// them if it is set to, but cannot undo an escape.
func marshalUnescaped(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return b.Bytes(), err
}
