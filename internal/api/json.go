package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"ftagent/internal/snapshot"
)

// encode returns JSON without HTML escapes, with a newline at the end.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// decode reads an operator's request. It refuses unknown keys: without them, the request would do something else than
// was asked for.
func decode[T any](w http.ResponseWriter, r *http.Request, limit int64) (v T, err error) {
	body, err := decodeKnown[json.RawMessage](w, r, limit)
	if err != nil {
		return v, err
	}
	if err := snapshot.UnmarshalStrict(body, &v); err != nil {
		return v, badRequest(err)
	}
	return v, nil
}

// decodeKnown reads a host's request. The host may be newer than this one, so unknown keys are ignored. Anything that
// must not be ignored has its own path, which older agents refuse.
func decodeKnown[T any](w http.ResponseWriter, r *http.Request, limit int64) (T, error) {
	var v T
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
	err := d.Decode(&v)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errors.New("more than one JSON value")
		}
	}
	if err == nil {
		return v, nil
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		// If the connection is closed while the client is still sending, the client may lose the answer.
		_, _ = io.CopyN(io.Discard, r.Body, reportMax)
		return v, inputFault("request is longer than %d MiB", limit>>20)
	}
	if errors.Is(err, io.EOF) {
		return v, inputFault("request has no body: want JSON")
	}
	return v, badRequest(err)
}

func badRequest(err error) error {
	return inputFault("request: %s", strings.TrimPrefix(err.Error(), "json: "))
}
