package consent

import (
	"context"
	"fmt"
	"os"
	"strings"

	"ftagent/internal/base/statefile"
)

// libvirt's hook and the agent exchange files in one directory. packaging/libvirt/ftagent-hook has the other side.
//
//   - UUID.TOKEN.request is written by the hook. Its lines are the guest's name, and "metadata" or "listed" for the reason why the
//     hook takes the guest to be protected. The hook later adds "started" when libvirt has started the guest, and "failed" when it
//     has stopped waiting or libvirt has released the guest. Only the first of these counts.
//   - UUID.TOKEN.answer is written by the agent. It has one line, which is "yes" or the refusal.
//   - UUID.ticket has the agent's process ID while the agent itself starts the guest. The hook then asks nothing.

// The suffixes of the files, and the words in them.
const (
	RequestSuffix = ".request"
	AnswerSuffix  = ".answer"
	TicketSuffix  = ".ticket"

	Yes         = "yes"
	HasMetadata = "metadata"
	Started     = "started"
	Failed      = "failed"
)

// Channel is the directory through which libvirt's hook asks the agent.
type Channel struct {
	Files statefile.Store
	// Path is the name under which the hook finds the directory.
	Path string
	// Watch calls changed whenever the hook may have written a file, until ctx ends.
	Watch func(ctx context.Context, changed func())
}

// Announcement returns the line that tells the hook to ask for consent, and where.
func (c Channel) Announcement() string { return "consent " + c.Path }

// request is one attempt of libvirt to start a guest.
type request struct {
	id          string // the name of its file, without the suffix
	uuid, name  string
	hasMetadata bool   // the definition that libvirt is starting has ftagent's metadata
	outcome     string // Started or Failed; empty while the start is under way
}

// requests returns the requests that the hook has completely written.
func (c Channel) requests() (all []request) {
	names, _ := c.Files.Names() // The hook refuses a start that gets no answer.
	for _, name := range names {
		id, isRequest := strings.CutSuffix(name, RequestSuffix)
		if !isRequest {
			continue
		}
		content, _ := c.Files.Read(name)
		lines := strings.Split(string(content), "\n") // The last item is empty, or is an incomplete line.
		if len(lines) < 3 {
			continue
		}
		r := request{id: id, name: lines[0], hasMetadata: lines[1] == HasMetadata}
		r.uuid, _, _ = strings.Cut(id, ".")
		if len(lines) > 3 {
			r.outcome = lines[2]
		}
		all = append(all, r)
	}
	return all
}

// answer tells the hook to allow the start if refusal is nil, and otherwise to refuse it with that message.
func (c Channel) answer(r request, refusal error) error {
	line := Yes
	if refusal != nil {
		line = strings.ReplaceAll(refusal.Error(), "\n", " ")
	}
	return c.Files.Write(r.id+AnswerSuffix, []byte(line+"\n"))
}

// remove deletes the files of a request that has an outcome. If that fails, the next attempt follows the next change.
func (c Channel) remove(r request) {
	_ = c.Files.Remove(r.id + AnswerSuffix)
	_ = c.Files.Remove(r.id + RequestSuffix)
}

// giveTicket lets libvirt start a guest without a request, for as long as this process lives.
func (c Channel) giveTicket(uuid string) error {
	return c.Files.Write(uuid+TicketSuffix, fmt.Appendln(nil, os.Getpid()))
}

// removeTickets deletes the tickets that an earlier agent has left behind.
func (c Channel) removeTickets() {
	names, _ := c.Files.Names() // The hook ignores the ticket of a process that has exited.
	for _, name := range names {
		if strings.HasSuffix(name, TicketSuffix) {
			_ = c.Files.Remove(name)
		}
	}
}
