package automation

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/ledger"
)

// ListTasks implements published.Service.
func (s *Service) ListTasks(context.Context, struct{}) (published.TaskList, error) {
	all, err := s.ledger.Tasks()
	list := published.TaskList{Tasks: []published.Task{}}
	for _, task := range all {
		list.Tasks = append(list.Tasks, s.publish(task))
	}
	return list, err
}

// GetTask implements published.Service.
func (s *Service) GetTask(_ context.Context, r published.TaskRequest) (published.Task, error) {
	all, err := s.ledger.Tasks()
	for _, task := range all {
		if task.ID == r.ID {
			return s.publish(task), nil
		}
	}
	return published.Task{}, cmp.Or(err, notFound(fmt.Sprintf("there is no task %q, or it ended too long ago", r.ID)))
}

// publish converts a stored task.
func (s *Service) publish(task ledger.Task) published.Task {
	result := published.Task{
		ID: task.ID, Action: task.Action, Guest: task.Guest, State: published.TaskDone, Changed: true, Text: task.Text, Notes: task.Notes,
		RestorePoints: savedStateOf(task).RestorePoints, Error: published.ErrorOf(task.Error), By: task.By, Started: task.At, Ended: task.Ended,
	}
	switch {
	case task.Running():
		result.State = published.TaskRunning
		remark, _ := s.progress.Load(task.ID)
		result.Progress, _ = remark.(string)
	case task.Error != nil:
		result.State = published.TaskFailed
	}
	return result
}
