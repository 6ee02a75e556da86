// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/timestamppb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

var programs = flag.String("releases.programs", "", "the `folder` with the program hawser-COMMIT of each release")

func TestMain(m *testing.M) {
	os.Exit(cmdtest.Main(m))
}

// incrementLevel is the level of the first release that writes increments.
const incrementLevel = table.Level4

// release is a cluster that a released program runs. Its command lines use the same program, because
// the checkout's client refuses old nodes.
type release struct {
	*cmdtest.Cluster
	level   uint32
	backups string
}

// startRelease starts a cluster, and waits until it has the release's own level.
func startRelease(t *testing.T, commit string, nodes int) *release {
	t.Helper()
	aged.Exempt(t, "a released program starts the cluster")
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	cmdtest.NoError(t, err)
	r := &release{
		Cluster: cmdtest.StartClusterOf(t, filepath.Join(*programs, "hawser-"+commit), dir, plan, nil),
		backups: t.TempDir(),
	}
	cmdtest.Await(t, "the cluster has the level of its members", func() bool {
		status := cmdtest.Decode[cmdtest.Status](t, r.Want(t, 0, "", "cluster", "status", "-o", "json").Stdout)
		r.level = status.FeatureLevel
		return len(status.Members) == nodes && r.level == status.Members[0].FeatureLevel
	})
	return r
}

// printed runs a command line that must succeed, with its own text as the input.
func printed(t *testing.T, c *cmdtest.Cluster, line string) any {
	t.Helper()
	env := []string{"HAWSER_ENDPOINTS=" + strings.Join(c.Endpoints(), ","), "HAWSER_OUTPUT=json", "HAWSER_TIMEOUT=1m"}
	got := cmdtest.Execute(t, c.Bin, stateOf(line), env, strings.Fields(line)...)
	if got.Code != 0 {
		t.Fatalf("hawser %s: %+v", line, got)
	}
	return compat.ParseOutput(got.Stdout)
}

// stateOf returns a state that ends with text. Such states are similar enough to be stored as deltas.
func stateOf(text string) string { return strings.Repeat("A hawser is a heavy rope. ", 12) + text }

// step is a command line, and the level of the first release that has the command.
type step struct {
	level uint32
	line  string
}

// rounds is the work of a cluster. A backup follows each round, so the later rounds change and remove
// what earlier backups contain.
var rounds = [][]step{
	{
		{1, "state save crew/a --label step=1 --content-type text/plain"},
		{1, "state save crew/a --label step=2"},
		{1, "state save crew/a --label step=3"},
		{1, "state save crew/a --namespace other"},
		{1, "state save old/gone"},
		{1, "state save old/kept"},
		{1, "message send crew/a --label kind=task"},
		{2, "effect run crew/a paid -- echo receipt"},
	},
	{
		{1, "state save crew/Jörg"},
		{1, "state pin crew/a 2"},
		{1, "agent fork crew/a@2 crew/fork"},
		{1, "message send crew/a"},
		{1, "cut create before --prefix crew"},
		{1, "state save crew/a --consume 1"},
		{1, "agent run owned -- PROGRAM state save owned"},
		{5, "state save tagged --tag customer=acme"},
	},
	{
		{1, "state rollback crew/a 2"},
		{2, "state remove crew/a 1"},
		{2, "effect run crew/a mailed -- echo sent"},
		{1, "agent delete old/gone"},
		{1, "retention set crew/ --keep-last 100"},
		{1, "state save crew/fork"},
	},
}

// questions read the results of all rounds. A restored cluster must give the same answers.
var questions = []step{
	{1, "state restore crew/a -o table"},
	{1, "state restore crew/a --version 3 -o table"},
	{1, "state restore crew/a --namespace other -o table"},
	{1, "state restore crew/fork -o table"},
	{1, "state restore crew/Jörg -o table"},
	{1, "state restore owned -o table"},
	{1, "state versions crew/a"},
	{1, "state versions crew/fork"},
	{1, "retention show crew/"},
	{1, "agent list crew"},
	{1, "agent list old"},
	{5, "state show tagged"},
}

// workQuestions are like questions, but read what archives contain only from level 2 on.
var workQuestions = []step{
	{1, "message list crew/a"},
	{1, "cut show before"},
	{1, "txn show order-1"},
	{1, "txn show order-2"},
	{2, "effect list crew/a"},
	{2, "effect list crew/fork"},
	{2, "effect run crew/a paid -- false"},
	{7, "txn list --log"},
}

// work runs a round, and commits the transaction order-ROUND.
func (r *release) work(t *testing.T, round int) {
	t.Helper()
	for _, s := range rounds[round] {
		if s.level <= r.level {
			printed(t, r.Cluster, strings.ReplaceAll(s.line, "PROGRAM", r.Bin))
		}
	}
	r.commit(t, fmt.Sprint("order-", round))
}

// commit commits a transaction of two agents. No command line does that, so it uses the protocol.
func (r *release) commit(t *testing.T, name string) {
	t.Helper()
	conn, err := grpc.NewClient(r.Endpoints()[r.Leader(t)], grpc.WithTransportCredentials(insecure.NewCredentials()))
	cmdtest.NoError(t, err)
	defer conn.Close()
	txns := hawserv1.NewTransactionsClient(conn)
	begin := &hawserv1.TransactRequest{
		Id:       &hawserv1.TransactionID{Namespace: "default", Id: name},
		Deadline: timestamppb.New(time.Now().Add(time.Minute)),
	}
	for _, agent := range []string{name + "/debit", name + "/credit"} {
		printed(t, r.Cluster, "state save "+agent)
		task := &hawserv1.TransactionTask{Agent: &hawserv1.Agent{Namespace: "default", Name: agent}, Payload: []byte("10")}
		begin.Participants = append(begin.Participants, task)
	}
	progress, err := txns.Transact(t.Context(), begin)
	cmdtest.NoError(t, err)
	_, err = progress.Recv()
	cmdtest.NoError(t, err)
	for _, p := range begin.GetParticipants() {
		_, err := txns.Vote(t.Context(), &hawserv1.VoteRequest{Id: begin.GetId(), Agent: p.GetAgent(), Yes: true})
		cmdtest.NoError(t, err)
	}
}

// backUp adds an increment to the backups, or a full archive if there is none.
func (r *release) backUp(t *testing.T) {
	t.Helper()
	printed(t, r.Cluster, "backup now --incremental --backup-to "+r.backups)
}

// checkIncrements fails the test unless the backups are one full archive and the given number of increments.
func (r *release) checkIncrements(t *testing.T, want int) {
	t.Helper()
	files := cmdtest.FilesIn(t, r.backups)
	count := func(suffix string) int {
		return len(slices.DeleteFunc(slices.Clone(files), func(file string) bool { return !strings.HasSuffix(file, suffix) }))
	}
	if count(".hawser") != 1 || count(".increment") != want {
		t.Fatalf("the backups are %v, want one archive and %d increments", files, want)
	}
}

// answers returns the release's output for the questions.
func (r *release) answers(t *testing.T) []compat.Answer {
	t.Helper()
	var answers []compat.Answer
	ask := func(list []step, isArchived bool) {
		for _, q := range list {
			if q.level <= r.level {
				answers = append(answers, compat.Answer{Command: q.line, Archived: isArchived, Printed: printed(t, r.Cluster, q.line)})
			}
		}
	}
	ask(questions, true)
	ask(workQuestions, r.level >= table.Level2)
	return answers
}

// TestRecordIncrements records the backups that TestReleased_Increments in cmd/hawser restores.
func TestRecordIncrements(t *testing.T) {
	if !compat.Writing() {
		t.Skip("scripts/record-release.sh runs it")
	}
	r := startRelease(t, compat.Recording(), 1)
	for round := range rounds {
		r.work(t, round)
		r.backUp(t)
	}
	r.checkIncrements(t, len(rounds)-1)
	compat.WriteAnswers(t, "increments.json", r.answers(t))
	compat.Write(t, "increments.tar.zst", compat.Pack(t, r.backups))
}
