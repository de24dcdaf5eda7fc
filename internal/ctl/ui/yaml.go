package ui

import (
	"bufio"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"
)

// writeYAML writes v with the keys of its JSON. The library needs a hundred times the memory of its output, so it gets one element of each
// list at a time: YAML does not indent a list below a key at the top, and the pieces are the same as within the whole.
func writeYAML(to io.Writer, v any) error {
	whole, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(to)
	var top map[string]json.RawMessage
	if json.Unmarshal(whole, &top) != nil || len(top) == 0 {
		err = writePiece(w, json.RawMessage(whole))
	}
	for _, key := range slices.Sorted(maps.Keys(top)) {
		if err == nil {
			err = writeKey(w, key, top[key])
		}
	}
	if err != nil {
		return err
	}
	return w.Flush()
}

func writeKey(w io.Writer, key string, value json.RawMessage) error {
	var list []json.RawMessage
	if json.Unmarshal(value, &list) != nil || len(list) == 0 {
		return writePiece(w, map[string]any{key: value})
	}
	err := writePiece(w, map[string]any{key: list[:1]})
	for i := 1; i < len(list) && err == nil; i++ {
		err = writePiece(w, list[i:i+1])
	}
	return err
}

func writePiece(w io.Writer, v any) error {
	b, err := EncodeJSON(v) // YAML refuses the control characters that plain JSON may have
	if err == nil {
		b, err = yaml.JSONToYAML(b)
	}
	if err == nil {
		_, err = w.Write(b)
	}
	return err
}
