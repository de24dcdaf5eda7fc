package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"

	"ftagent/internal/ft/wire"
)

// InProcess returns a client whose requests this server answers without a connection. The agent uses it to execute the steps of
// requests that it has already authorized and audited, with exactly the responses and errors that ftctl would get.
//
// The client has the role admin, and its requests are not audited again. They are never forwarded, so that a deposed leader cannot
// continue work that its successor has taken over.
func (s *Server) InProcess() *Client {
	c := newClient(Options{Host: s.o.Host, Timeout: handlerTimeout + connectTimeout}, nil)
	c.http.Transport = inProcess{s}
	return c
}

type inProcess struct{ server *Server }

// RoundTrip returns when the handler has begun its response. The handler ends when the request's context does.
func (t inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(context.WithValue(r.Context(), callerKey{}, caller{role: wire.AccessAdmin}))
	r.Header.Set(headerForwarded, string(t.server.o.Host))
	if r.Body == nil {
		r.Body = http.NoBody
	}
	body, pipe := io.Pipe()
	response := &pipedResponse{PipeWriter: pipe, header: http.Header{}, status: make(chan int, 1)}
	go t.serve(response, r)
	status := <-response.status
	if err := r.Context().Err(); err != nil {
		return nil, errors.Join(err, body.Close())
	}
	return &http.Response{StatusCode: status, Body: body, Request: r}, nil
}

func (t inProcess) serve(response *pipedResponse, r *http.Request) {
	defer func() {
		response.WriteHeader(http.StatusInternalServerError) // This has no effect if the handler has responded.
		if recover() != nil {                                // recoverPanic has logged the panic, and aborts the response.
			_ = response.CloseWithError(io.ErrUnexpectedEOF) // never fails
		}
		_ = response.Close() // never fails
	}()
	w := &writer{ResponseWriter: response}
	defer t.server.recoverPanic(w, r)
	t.server.mux.ServeHTTP(w, r)
}

// pipedResponse is an http.ResponseWriter that passes the response to a reader in the same process.
type pipedResponse struct {
	*io.PipeWriter
	header http.Header
	status chan int // status gets exactly one value.
	begin  sync.Once
}

func (p *pipedResponse) Header() http.Header  { return p.header }
func (p *pipedResponse) WriteHeader(code int) { p.begin.Do(func() { p.status <- code }) }

// Flush has nothing to do, because a pipe has no buffer.
func (p *pipedResponse) Flush() {}

func (p *pipedResponse) Write(b []byte) (int, error) {
	p.WriteHeader(http.StatusOK)
	return p.PipeWriter.Write(b)
}
