package api

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"strconv"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
)

// A caller of the published API can wait for the result of a task. The agent that has received the request does the waiting, by
// polling whichever host is the leader, so that the wait survives a change of leader.

const (
	taskPollInterval = 250 * time.Millisecond
	// taskPollTimeout limits one poll, so that a leader that has lost power does not delay the polls of its successor for long.
	taskPollTimeout = 3 * time.Second
)

// waitingForTasks wraps the handler of a listener. If a request has the parameter wait_s and is answered with a running task, it
// holds the response back until the task has ended or the time has passed. next has audited the request before the wait begins.
func (s *Server) waitingForTasks(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isPublished(r) || r.Header.Get(headerForwarded) != "" {
			next.ServeHTTP(w, r)
			return
		}
		seconds, _ := strconv.Atoi(r.URL.Query().Get("wait_s")) // The leader rejects an invalid value, and then there is no task.
		first := &heldResponse{header: http.Header{}, code: http.StatusOK}
		next.ServeHTTP(first, r)
		var task published.Task
		isRunning := first.code == http.StatusAccepted && json.Unmarshal(first.body.Bytes(), &task) == nil
		if !isRunning || seconds <= 0 {
			first.sendTo(w)
			return
		}
		wait := time.Duration(seconds) * time.Second
		deadlines := http.NewResponseController(w)
		_ = deadlines.SetReadDeadline(time.Time{}) // Only test recorders do not support deadlines.
		_ = deadlines.SetWriteDeadline(time.Now().Add(wait + writeTimeout))
		task, err := s.awaitTask(r.Context(), task, wait)
		switch isChange := r.Method != http.MethodGet; {
		case isChange && err != nil:
			err = unavailable("the leader has changed, and the new one does not know task %s; repeat the request", task.ID)
		case isChange && task.Error != nil:
			err = faultOfTask(task)
		}
		w.Header()["Connection"] = first.header["Connection"]
		s.answer(w, task, err)
	})
}

// awaitTask returns the latest known state of a task when it has ended, when the time has passed, or when ctx ends. It returns an
// error if the leader does not know the task.
func (s *Server) awaitTask(ctx context.Context, task published.Task, wait time.Duration) (published.Task, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	poller := taskPoller{server: s}
	defer poller.close()
	for task.State == published.TaskRunning && clock.Sleep(ctx, taskPollInterval) == nil {
		switch latest, err := poller.poll(ctx, task.ID); { // After other errors, the next poll may find a new leader.
		case err == nil:
			task = latest
		case ft.CauseOf(err) == ft.CauseNotFound:
			return task, err
		}
	}
	return task, nil
}

// taskPoller asks the leader for a task. It keeps its connection for as long as the same host leads.
type taskPoller struct {
	server *Server
	leader *Client // leader is nil until a request has been sent to another host.
}

func (p *taskPoller) poll(ctx context.Context, id string) (published.Task, error) {
	o := &p.server.o
	addr, host, self, err := o.Leader(ctx)
	switch {
	case err != nil:
		return published.Task{}, err
	case self:
		return o.Published.GetTask(ctx, published.TaskRequest{ID: id})
	case host == "":
		return published.Task{}, unavailable("no leader is known")
	}
	if p.leader == nil || p.leader.o.Host != host {
		p.close()
		p.leader, err = NewClient(Options{Addr: addr, Host: host, TLS: o.TLS, Self: o.Host, Cluster: o.Cluster, Dial: o.Dial, Timeout: taskPollTimeout})
		if err != nil {
			return published.Task{}, err
		}
	}
	return get[published.Task](ctx, p.leader, publishedPath+"/tasks/"+segment(id))
}

func (p *taskPoller) close() {
	if p.leader != nil {
		p.leader.Close()
	}
}

// heldResponse is an http.ResponseWriter that keeps a response in memory.
type heldResponse struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (h *heldResponse) Header() http.Header         { return h.header }
func (h *heldResponse) WriteHeader(code int)        { h.code = code }
func (h *heldResponse) Write(b []byte) (int, error) { return h.body.Write(b) }

func (h *heldResponse) sendTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), h.header)
	w.WriteHeader(h.code)
	_, _ = w.Write(h.body.Bytes()) // an error means that the client has gone
}
