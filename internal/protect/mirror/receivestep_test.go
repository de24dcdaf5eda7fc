package mirror

import "testing"

func TestNextReceiveStep(t *testing.T) {
	requests := [...]receiveRequest{askedToListen, askedIfArrived, askedToTakeOver}
	for _, tt := range []struct {
		name    string
		process receivingProcess
		inSync  [len(requests)]receiveStep // by request
		primary receiveStep                // whatever the request
	}{
		{"no process, or a part of the memory", processUnusable, [...]receiveStep{stepRestart, stepRefuseNoMemory, stepRefuseNoMemory}, stepReportRuns},
		{"waiting", processWaiting, [...]receiveStep{stepListen, stepRefuseNoMemory, stepRefuseNoMemory}, stepReportRuns},
		{"the memory has arrived", processArrived, [...]receiveStep{stepRestart, stepReportReady, stepTakeOver}, stepResume},
		{"paused since", processPaused, [...]receiveStep{stepRestart, stepReportReady, stepTakeOver}, stepReportRuns},
		{"resumed", processRunning, [...]receiveStep{stepRestart, stepReportReady, stepAdopt}, stepReportRuns},
	} {
		for i, asked := range requests {
			for half, want := range [...]receiveStep{halfOutdated: stepRefuseOutdated, halfInSync: tt.inSync[i], halfPrimary: tt.primary} {
				f := receiveFacts{Asked: asked, Half: receivingHalf(half), Process: tt.process}
				if got := nextReceiveStep(f); got != want {
					t.Errorf("%s, %+v: got %q, want %q", tt.name, f, got, want)
				}
				if f.Older = true; f.Half != halfPrimary {
					want = stepRefuseOlder
				}
				if got := nextReceiveStep(f); got != want {
					t.Errorf("%s, %+v: got %q, want %q", tt.name, f, got, want)
				}
			}
		}
	}
}
