package ctl

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// How long to wait before a broken stream is opened again: short at first, so that a new leader is found quickly, and
// longer while there is none.
const (
	reconnectMin = 200 * time.Millisecond
	reconnectMax = 2 * time.Second
)

// follow shows a run until it has ended, and returns its last state. If the stream breaks, as when the leader changes,
// it is opened again, until no answer has come for the timeout.
func (a *app) follow(ctx context.Context, c Cluster, plan string, d display) (wire.RunView, error) {
	var last wire.RunView
	var shown error // the error of the display
	var spoke bool  // this stream has sent a state
	answered, wait := time.Now(), reconnectMin
	each := func(v wire.RunView) error {
		last, spoke, wait = v, true, reconnectMin
		shown = d.show(v)
		return shown
	}
	for {
		spoke = false
		err := a.followOnce(ctx, c, plan, each)
		if spoke {
			answered = time.Now() // the stream broke or went silent: the timeout starts now
		}
		switch {
		case shown != nil:
			return last, fmt.Errorf("write to standard output: %w", shown)
		case last.Run.Outcome != ft.RunRunning:
			return last, nil
		case ctx.Err() != nil:
			return last, ctx.Err()
		case final(err):
			return last, err
		case time.Since(answered) >= a.target.Timeout:
			return last, lost(plan, a.target.Timeout, err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
		wait = min(2*wait, reconnectMax)
	}
}

// errSilent ends a stream that sends nothing.
var errSilent = errors.New("the connection is silent")

// followOnce follows until the stream breaks or sends nothing for the timeout.
func (a *app) followOnce(ctx context.Context, c Cluster, plan string, each func(wire.RunView) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(a.target.Timeout, func() { cancel(errSilent) })
	defer silence.Stop()
	for v, err := range c.Follow(ctx, plan) {
		if err == nil {
			silence.Reset(a.target.Timeout)
			err = each(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// final reports whether another attempt would get the same answer.
func final(err error) bool {
	var f *ft.Fault
	if !errors.As(err, &f) {
		return false
	}
	switch f.Code {
	case ft.FaultInput, ft.FaultRefused, ft.FaultForbidden:
		return true
	case ft.FaultFailed, ft.FaultUnavailable:
	}
	return false
}

// lost ends the watching of a plan that probably continues.
func lost(plan string, timeout time.Duration, err error) error {
	text := fmt.Sprintf("no answer for %v: stopped watching plan %s, which continues", timeout, plan)
	if err != nil {
		text += fmt.Sprintf(" (%v)", err)
	}
	return &failure{exitUnavailable, text, "ftctl plan show shows its progress"}
}
