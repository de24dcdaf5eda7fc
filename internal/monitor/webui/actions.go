package webui

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// ActionOptions configure the interactive web UI of ftctl web, which serves one user and has buttons that run ftctl commands.
// Its functions are called concurrently.
type ActionOptions struct {
	Host   ft.HostID // Host is the host whose agent provides the data.
	Source Source
	// Role determines which buttons are shown, but only the agents enforce it. wire.AccessNone means that the role is unknown,
	// and shows all buttons.
	Role wire.Access
	// RoleToCancel returns the lowest role that may cancel an operation with the given action.
	RoleToCancel func(action string) wire.Access
	// Run runs ftctl, and reports whether the command has succeeded. The arguments include Flags. A dry run fills in shown, and
	// the confirmed command gets that value back.
	Run   func(ctx context.Context, args []string, shown *Shown, out io.Writer) bool
	Flags []string
	// Points returns the restore points of a guest. It may be slow, and may return a partial list together with an error.
	Points func(ctx context.Context, guest string) ([]Point, error)
	// Say prints a line on the user's terminal.
	Say func(line string)
	// Closed stops the server when it is closed, without interrupting running commands.
	Closed <-chan struct{}
}

// Shown is what the dry run of a command has shown.
type Shown struct {
	Effects []string
	// IsOutdated is set by a confirmed command that has changed nothing, because its effect would have been another one.
	IsOutdated bool
}

// actions holds the state of the interactive web UI, which consists of its jobs and the cached restore points. Each button is
// an offer to run one ftctl command. A click creates a job, which runs the command with --dry-run and shows the output
// (preview). The real command runs only when the user has confirmed the job (confirm).
type actions struct {
	ActionOptions
	// background starts work that continues after its HTTP request. It does nothing once the server has stopped.
	background func(work func(context.Context))
	jobs       jobs
	points     pointLists
	site       *site // site renders the views, and has the hardware of the guests that they have shown.
}

// ServeInteractive prints a login link, and serves the interactive web UI until ctx is done or o.Closed is closed. The listener
// must be on loopback. ServeInteractive closes it, and returns when all commands have finished.
func ServeInteractive(ctx context.Context, ln net.Listener, o ActionOptions) error {
	serving, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var starting sync.Mutex // This lock ensures that no work is added to wg once wg.Wait may have begun.
	wg.Go(func() {
		select {
		case <-o.Closed:
			stop()
		case <-serving.Done():
		}
	})
	a := &actions{ActionOptions: o, background: func(work func(context.Context)) {
		starting.Lock()
		defer starting.Unlock()
		if serving.Err() == nil {
			wg.Go(func() { work(ctx) })
		}
	}}
	err := serve(serving, ln, newAuth("http://"+ln.Addr().String(), o.Say, a.handler()))
	starting.Lock()
	stop()
	starting.Unlock()
	wg.Wait()
	return err
}

// formMax is the maximum size of a request body in bytes. A form holds only the names of the selected guests, and a reason.
const formMax = 1 << 20

func (a *actions) handler() http.Handler {
	a.site = &site{host: a.Host, source: a.Source, actions: a}
	mux := a.site.routes()
	mux.HandleFunc("POST /preview", a.preview)
	mux.HandleFunc("POST /confirm", a.confirm)
	return http.MaxBytesHandler(mux, formMax)
}

// permitted returns the offers that the user's role allows. The receiver is nil in the read-only web UI, which has no offers.
func (a *actions) permitted(all []offer) []offer {
	if a == nil {
		return nil
	}
	return slices.DeleteFunc(all, func(o offer) bool { return a.Role != wire.AccessNone && o.role > a.Role })
}

// preview handles a click on a button. It creates a job for the selected offer and starts the job's dry run.
func (a *actions) preview(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), leaderTimeout)
	defer cancel()
	s, err := a.Source.Status(ctx)
	if err != nil {
		showJob(w, r, a.jobs.refuse("The status could not be read: "+err.Error()))
		return
	}
	key := r.PostFormValue("do")
	offers, err := a.offersForKey(ctx, &s, key)
	offers = a.permitted(offers)
	i := slices.IndexFunc(offers, func(o offer) bool { return o.Key() == key })
	if i < 0 && (err != nil || s.Leader == nil) {
		showJob(w, r, a.jobs.refuse("No leader has answered, so nothing was changed. Try again in a moment."))
		return
	}
	if i < 0 {
		showJob(w, r, a.jobs.refuse("This action is no longer available, because the cluster has changed."))
		return
	}
	o := offers[i]
	if slices.ContainsFunc(selectionOffers(&s), func(other offer) bool { return other.Key() == key }) {
		var skipped string
		o, skipped = o.forSelection(&s, r.PostForm["selected"])
		if len(o.several) == 0 {
			showJob(w, r, a.jobs.refuse("“"+o.Label+"” applies to none of the selected guests."+skipped))
			return
		}
	}
	chosen, found := o.findChoice(r.PostFormValue("choice"))
	if !found {
		showJob(w, r, a.jobs.refuse("This choice is no longer available, because the cluster has changed."))
		return
	}
	j := a.jobs.add(job{offer: o, Chosen: chosen, State: jobChecking, globalFlags: a.Flags})
	a.startDryRun(j)
	showJob(w, r, j)
}

// offersForKey returns the current offers for the guest or host that a key names, or else those for the cluster. The caller looks
// the key up among them. A request can therefore only select an offer, and can never add arguments to a command. After an
// error, the offers for the operations are missing.
func (a *actions) offersForKey(ctx context.Context, s *overview.Status, key string) ([]offer, error) {
	about, _ := url.ParseQuery(key) // A malformed key matches no offer.
	if name := about.Get("guest"); name != "" {
		shared := sharedNames(s)
		for i := range s.Guests {
			if g := &s.Guests[i]; keyOf(g, shared) == name {
				hardware := a.site.hardware.of(ctx, a.Source, s, g)
				return append(guestOffers(s, g, name, hardware.Found), rollbackOffers(g, name, a.pointsOf(g, name).Points)...), nil
			}
		}
		return nil, nil
	}
	if h := s.HostsByName()[ft.HostID(about.Get("host"))]; h != nil {
		return hostOffers(s, h), nil
	}
	all := slices.Concat(planOffers(s, findPlan(ctx, a.Source, s)), selectionOffers(s), []offer{resumeOffer()})
	for _, r := range s.Restores {
		all = append(all, restoreOffers(r)...)
	}
	list, err := a.Source.Operations(ctx)
	for _, o := range list.Operations {
		all = append(all, a.operationOffers(o)...)
	}
	return all, err
}

// confirm handles the confirmation of a job. It runs the job's command, or repeats the dry run if that has expired.
func (a *actions) confirm(w http.ResponseWriter, r *http.Request) {
	j, changed := a.jobs.confirm(r.PostFormValue("job"), r.PostFormValue("typed"), r.PostFormValue("reason"))
	switch {
	case changed && j.State == jobRunning:
		a.execute(j)
	case changed:
		a.repeatDryRun(j)
	}
	showJob(w, r, j)
}

// showJob redirects the browser to its current view, with the dialog of a job open.
func showJob(w http.ResponseWriter, r *http.Request, j job) {
	http.Redirect(w, r, "/"+queryOf(r.URL.Query()).WithJob(j.ID), http.StatusSeeOther)
}
