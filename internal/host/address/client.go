package address

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// Socket is where ftagent-address.socket listens.
	Socket = "/run/ftagent-address.sock"
	// HelperCommand is the subcommand of ftagent that runs the Helper on its standard input and output.
	HelperCommand = "address-hook"
	// answerTimeout is how long the agent waits for the helper, which needs time to start, and to terminate a hung hook.
	answerTimeout = Timeout + 15*time.Second
)

// Client implements Hooks by sending each call to the privileged Helper.
type Client struct {
	Directory
	// Connect returns a connection to a new helper.
	Connect func(context.Context) (net.Conn, error)
}

// InstalledClient returns the Client for this host's hooks.
func InstalledClient() Client { return Client{Directory: InstalledHooks, Connect: connect} }

// Run implements Hooks.
func (c Client) Run(ctx context.Context, call Call) error {
	conn, err := c.Connect(ctx)
	if err != nil {
		return notRun(fmt.Errorf("%w; run systemctl start ftagent-address.socket", err))
	}
	hangUp := func() { _ = conn.Close() } // the answer, not Close, shows whether the call has succeeded
	defer hangUp()
	if err := conn.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
		return notRun(err)
	}
	requests := json.NewEncoder(conn)
	if err := requests.Encode(call); err != nil {
		return notRun(err)
	}
	defer context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), ErrObsolete) {
			_ = requests.Encode("cancel") // fails if the helper has already answered
		} else {
			hangUp()
		}
	})()
	var reply answer
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return fmt.Errorf("got no answer from ftagent-address.socket (%w)", err)
	}
	if reply.NoHook && c.Find(call.Guest).LookupError != "" { // The agent has only asked because it could not look for itself.
		return nil
	}
	if reply.Error != "" {
		return errors.New(reply.Error)
	}
	return nil
}

// connect connects to the helper's socket. An agent that runs as root without systemd has no such socket, and starts the helper
// itself.
func connect(ctx context.Context) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", Socket)
	if errors.Is(err, fs.ErrNotExist) && os.Geteuid() == 0 {
		return startHelper()
	}
	return conn, err
}

// startHelper starts the helper as systemd would: in its own session, with a socket as its standard input and output.
func startHelper() (net.Conn, error) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	agentEnd := os.NewFile(uintptr(pair[0]), "agent")
	helperEnd := os.NewFile(uintptr(pair[1]), "helper")
	defer func() { _, _ = agentEnd.Close(), helperEnd.Close() }() // the connection and the helper have their own copies
	helper := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"ftagent", HelperCommand},
		Stdin: helperEnd, Stdout: helperEnd, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := helper.Start(); err != nil {
		return nil, err
	}
	go func() { _ = helper.Wait() }() // only reaps the process, whose answer arrives on the connection
	return net.FileConn(agentEnd)
}
