package datapath

import (
	"context"
	"encoding/json"
	"testing"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// answering is a monitor with one answer.
type answering struct {
	qmp.Monitor
	answer string
}

func (m answering) QMP(_ context.Context, _ string, _, reply any) error {
	return json.Unmarshal([]byte(m.answer), reply)
}

func TestAJobRefusesSeveralIOThreads(t *testing.T) {
	for mapping, refused := range map[string]bool{
		`[]`:                         false,
		`[{"iothread":"iothread1"}]`: false,
		`[{"iothread":"iothread1"},{"iothread":"iothread2"}]`: true,
	} {
		if err := checkOneThread(t.Context(), protect.On(answering{answer: mapping}), Disk{}); (err != nil) != refused {
			t.Errorf("%s: got %v, want a refusal: %v", mapping, err, refused)
		}
	}
}
