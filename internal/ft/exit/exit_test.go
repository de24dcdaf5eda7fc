package exit

import "testing"

func TestARefusalAfterAChangeIsAFailure(t *testing.T) {
	for _, test := range []struct {
		err           Error
		changes, want int
	}{
		{Error{Code: Refused}, 0, Refused},
		{Error{Code: Refused}, 1, Failed},
		{Error{Code: Refused, CoversRequest: true}, 1, Refused},
		{Error{Code: Refused, CoversRequest: true}, 2, Failed},
		{Error{Code: Unavailable}, 1, Unavailable},
	} {
		if got := test.err.AfterChanges(test.changes); got != test.want {
			t.Errorf("%+v after %d changes: got %d, want %d", test.err, test.changes, got, test.want)
		}
	}
}
