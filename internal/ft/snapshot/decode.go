package snapshot

import (
	"cmp"
	"encoding"
	"errors"
	"io"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// snapshotBytesMax is the largest snapshot that Decode accepts. For comparison, 200,000 pairs take about 80 MB.
const snapshotBytesMax = 512 << 20

// Decode is like DecodeDump, but returns only the snapshot.
func Decode(r io.Reader) (ft.Snapshot, error) {
	dump, err := DecodeDump(r)
	return dump.Snapshot, err
}

// DecodeDump reads a dump (docs/formats.md, "Snapshot") strictly, fills in the defaults and
// validates it. Hosts, pairs and rules are returned sorted by name. Every error in the content is a
// *SnapshotError with the path in the file.
func DecodeDump(r io.Reader) (Dump, error) {
	data, err := io.ReadAll(io.LimitReader(r, snapshotBytesMax+1))
	if err != nil {
		return Dump{}, text.WithoutPath(err)
	}
	if len(data) > snapshotBytesMax {
		return Dump{}, ft.SnapshotErrorf("", "larger than %v", ft.MiB(snapshotBytesMax>>20))
	}
	if data, err = text.Decode(data); err != nil {
		return Dump{}, ft.SnapshotErrorf("", "%v", err)
	}
	dump := Dump{Snapshot: ft.Snapshot{Policy: ft.DefaultPolicy()}}
	nullKeepsDefault := jsonv1.MergeWithLegacySemantics(true)
	if err := json.Unmarshal(data, &dump, json.RejectUnknownMembers(true), strictEnums, nullKeepsDefault); err != nil {
		// For a file of another version, report the version rather than the first unknown field.
		var v struct {
			Version *int64 `json:"version"`
		}
		if json.Unmarshal(data, &v) == nil && v.Version != nil && *v.Version != ft.SnapshotVersion {
			return Dump{}, ft.WrongSnapshotVersion(*v.Version)
		}
		return Dump{}, explainJSON(data, err)
	}
	if err := checkRequiredKeys(data); err != nil {
		return Dump{}, err
	}
	s := dump.Snapshot
	for i := range s.Rules {
		s.Rules[i].Level = cmp.Or(s.Rules[i].Level, ft.LevelHost)
	}
	for i := range s.Pairs {
		s.Pairs[i].BootExtra = s.Pairs[i].BootExtra.Max(ft.Compute{})
	}
	if err := s.Validate(); err != nil { // before sorting, so that the paths match the file
		return Dump{}, err
	}
	dump.Snapshot = s.Sorted()
	return dump, nil
}

// strictEnums is a decoding option that rejects unknown enum values. In a file that a user may have written, an unknown value
// is probably a typing mistake.
var strictEnums = json.WithUnmarshalers(json.UnmarshalFromFunc(func(d *jsontext.Decoder, v encoding.TextUnmarshaler) error {
	if d.PeekKind() != '"' {
		return errors.ErrUnsupported // ErrUnsupported makes the decoder fall back to its default behaviour.
	}
	t, err := d.ReadToken()
	if err != nil {
		return err
	}
	return v.UnmarshalText([]byte(t.String()))
}))

// UnmarshalStrict is like json.Unmarshal, but rejects unknown keys and unknown enum values.
func UnmarshalStrict(data []byte, v any) error {
	return json.Unmarshal(data, v, jsonv1.DefaultOptionsV1(), json.RejectUnknownMembers(true), strictEnums)
}

// UnknownKey returns the unknown key that makes UnmarshalStrict reject data. It returns an empty string if data is valid or is
// rejected for another reason.
func UnknownKey(data []byte, v any) string {
	err := json.Unmarshal(data, v, jsonv1.DefaultOptionsV1(), json.RejectUnknownMembers(true), strictEnums, jsonv1.ReportErrorsWithLegacySemantics(false))
	if e, ok := errors.AsType[*json.SemanticError](err); ok && errors.Is(e.Err, json.ErrUnknownName) {
		return e.JSONPointer.LastToken()
	}
	return ""
}
