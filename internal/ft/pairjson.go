package ft

import (
	"bytes"
	"encoding/json"
	"fmt"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// In memory, the secondaries of a pair are one list. JSON has the first of them under the key `secondary`, and the rest under
// `others`. Only this file and overview/pairjson.go know that form. Their types repeat the fields that precede those keys, so
// that the keys keep their order.

// pairFields has the fields of Pair without its JSON methods.
type pairFields Pair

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
	j.Secondary, j.Others = SplitSecondaries(p.Secondaries)
	return j
}

func (j *pairJSON) toPair() Pair {
	p := Pair(j.pairFields)
	p.Name = j.Name
	p.Mechanism = j.Mechanism
	p.Primary = j.Primary
	p.Off = j.Off
	p.Secondaries = JoinSecondaries(j.Secondary, j.Others)
	return p
}

// MarshalJSON writes the pair's JSON form.
func (p Pair) MarshalJSON() ([]byte, error) { return MarshalUnescaped(p.toJSON()) }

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

// SplitSecondaries returns the values of the keys `secondary` and `others`.
func SplitSecondaries[T any](all []T) (first *T, others []T) {
	if len(all) == 0 {
		return nil, nil
	}
	return &all[0], all[1:]
}

// JoinSecondaries is the inverse of SplitSecondaries.
func JoinSecondaries[T any](first *T, others []T) (all []T) {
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

// MarshalUnescaped is like json.Marshal, but leaves <, > and & as they are. The encoder that calls a MarshalJSON method escapes
// them if it is set to, but cannot undo an escape.
func MarshalUnescaped(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return b.Bytes(), err
}
