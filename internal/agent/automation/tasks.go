package automation

import (
	"context"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// ListTasks implements published.Service.
func (s *Service) ListTasks(context.Context, struct{}) (published.TaskList, error) {
	all, err := s.Operations.Tasks()
	list := published.TaskList{Tasks: []published.Task{}}
	for _, task := range all {
		list.Tasks = append(list.Tasks, s.publish(task))
	}
	return list, err
}

// GetTask implements published.Service.
func (s *Service) GetTask(_ context.Context, r published.TaskRequest) (published.Task, error) {
	task, err := s.Operations.Task(r.ID)
	return s.publish(task), err
}

// publish converts a stored task.
func (s *Service) publish(task ledger.Task) published.Task {
	result := published.Task{
		ID: task.ID, Action: task.Action, Guest: task.Guest, State: published.TaskDone, Changed: true, Text: task.Text, Notes: task.Notes,
		RestorePoints: operation.SavedBy(task).RestorePoints, By: task.By, Started: task.At, Ended: task.Ended,
	}
	switch status := s.Operations.StatusOf(task); {
	case task.Running():
		result.State = published.TaskRunning
		result.Progress = status.Progress
	case status.Error != nil:
		result.State = published.TaskFailed
		result.Error = published.ErrorOf(faultOf(status.Error))
	}
	return result
}

// CancelTask implements published.Service.
func (s *Service) CancelTask(ctx context.Context, r published.CancelRequest) (published.Task, error) {
	task, err := s.Operations.Task(r.ID)
	if err != nil {
		return published.Task{}, err
	}
	request := wire.OperationCancel{ID: r.ID, Abort: r.Body.AbortRunning, By: api.Author(ctx), Reason: r.Reason}
	request.Finishing = s.Operations.StatusOf(task).Finishing
	_, err = s.Operations.CancelOperation(withOptions(ctx, r.ChangeOptions), request)
	response := finishedTask("cancel", "cancel the request to "+task.Text, task.Running(), r.ChangeOptions)
	if request.Finishing != "" {
		response.Notes = []string{request.Finishing + " can no longer be stopped, and will finish"}
	}
	return response, err
}
