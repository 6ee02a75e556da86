# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lists the package's patches of other libraries, and its functions that read stack frames.

Both break when a library changes, or when another package patches the same code. So PATCHES and
FRAME_READERS grow only to cure a wrong result that nothing else can detect.
"""

import pytest
from library_internals import foreign_writes, frame_readers, package
from outside import output, python
from pages import DOCS

# Each line has a file, a function, and the target of its write.
PATCHES = """
durable/_asyncio/branching _wrap_standard_library asyncio.as_completed
durable/_asyncio/branching _wrap_standard_library asyncio.tasks.as_completed
durable/_asyncio/branching _wrap_standard_library concurrent.futures.as_completed
durable/_asyncio/branching _wrap_standard_library concurrent.futures.wait
durable/_asyncio/branching _wrap_submit concurrent.futures.ThreadPoolExecutor.submit
durable/_asyncio/branching _wrap_waiting_methods event.wait
durable/_asyncio/branching _wrap_waiting_methods fifo.get
durable/_asyncio/branching _wrap_waiting_methods future.exception
durable/_asyncio/branching _wrap_waiting_methods future.result
durable/_asyncio/branching _wrap_waiting_methods thread.join
durable/_asyncio/branching wrap_create_task loop_class.create_task
durable/_asyncio/plain_threads _wrap_callbacks future_class.add_done_callback
durable/_asyncio/plain_threads _wrap_pool_method multiprocessing.pool.ThreadPool.<name>
durable/_asyncio/plain_threads _wrap_queue queue_class._get
durable/_asyncio/plain_threads _wrap_queue queue_class._put
durable/_asyncio/plain_threads _wrap_start thread.run
durable/_asyncio/plain_threads _wrap_start thread_class.start
durable/_asyncio/plain_threads _wrap_submit pool_class.submit
langchain/compat wrap_chat_models BaseChatModel.agenerate
langchain/compat wrap_chat_models BaseChatModel.generate
langgraph/compat Loop.continue_unapproved loop.tick
langgraph/compat LoopHook.__init__ loop.<name>
langgraph/compat Progress.__init__ self.ref().after_tick
langgraph/server/compat allow_subgraphs_without_checkpoints PregelLoop._put_checkpoint_fut
langgraph/server/compat connect_local_clients vars(_client)['_registered_transports']
langgraph/server/compat filter_saved_values kind.from_checkpoint
langgraph/server/compat gather_tokens hooked._put
langgraph/server/compat gather_tokens hooked.wait
langgraph/server/compat guard_tasks runner.arun_with_retry
langgraph/server/compat guard_tasks runner.run_with_retry
langgraph/server/compat wrap_nodes runner.arun_with_retry
langgraph/server/compat wrap_nodes runner.run_with_retry
openai/compat _wrapped_runner set_default_agent_runner()
pydantic_ai/compat guard_capability_state kind._get
pydantic_ai/compat surround_hooks kind.<name>
pydantic_ai/compat surround_hooks kind.after_model_request
pydantic_ai/compat surround_hooks kind.on_model_request_error
pydantic_ai/compat surround_hooks kind.prepare_model_request
pydantic_ai/compat surround_hooks kind.wrap_model_request
pydantic_ai/compat watch_contexts RunContext._publish_event
pydantic_ai/compat watch_contexts RunContext._queue_pending
pydantic_ai/compat wrap_history kind.process_history
pydantic_ai/compat wrap_instrumentation Instrumentation.<hook>
testing/_unstable_calls _on_event setprofile()
testing/_unstable_calls unwatch_thread setprofile()
testing/_unstable_calls watch_thread setprofile()
"""
# The scan also finds these writes, which set data, or change an object that Hawser has created.
OTHER_WRITES = """
_adapters/context TrackedStep.__init__ vars(execution)['contexts']
_base/tracing _replace_default_ids tracer.id_generator
_codec/snapshot set_attribute vars(target)[name]
_transport/http _Call._time_out vars(final)['retry_after']
durable/_asyncio/plain_threads _wrap_submit future.<_IS_OF_RUN>
durable/_asyncio/timeouts watch future.<_MARK>
durable/_concurrency/open_timeouts _bring_forward scope.deadline
durable/decorator _wrap wrapper.<functions.FULL_NAME>
langgraph/_migrate _Copier._note self.report.<name>
langgraph/compat Loop.set_breakpoints self._loop.<'interrupt_' + when>
langgraph/server/_api/own_app _Handover.__call__ scope.get(PROGRESS, _ResponseState()).is_cut
langgraph/server/compat connect_local_clients transport.<'app'>
langgraph/server/compat drain_only_root loop.control
openai/compat _wrapped_runner runner.users
openai/compat add_session_hooks kind._get_compaction_snapshot
openai/compat add_session_hooks kind._windowed_get_items
openai/compat mark_failed context.<_DEFAULT_FAILURE_HANDLED_ATTR>
openai/tools native_tool clone.editor
openai/tools native_tool clone.executor
openai/tools native_tool clone.on_invoke_tool
pydantic_ai/changes replay compat.compactions(ctx).requested
pydantic_ai/compat _in_first_phase request_context.messages
testing/_warnings _issue warnings.filters
"""
FRAME_READERS = """
_base/names _visible
durable/_asyncio/blocks BlockMonitor._log
durable/_asyncio/blocks BlockMonitor._update
durable/_asyncio/branching _asyncio_function_in
durable/_asyncio/branching wrap_create_task
durable/_asyncio/timed_waits _begin
durable/_concurrency/tasks awaits
durable/_driver/inputs arguments_of
durable/_journal/functions _caller
durable/_journal/functions caller_has_line
durable/_journal/functions line_of_caller
durable/_journal/functions place_of_caller
durable/_journal/sources call_site
durable/_journal/sources call_stack
durable/_runner/resume _is_own_timeout
langgraph/compat Loop.__init__
langgraph/compat Loop.unread_position
langgraph/compat _callers
langgraph/compat _find
langgraph/compat starting_run
langgraph/compat updated_channels
langgraph/server/_project/imports Importer._describe
testing/_unstable_calls _on_event
testing/_unstable_calls _report
"""


def lines_of(text):
    return set(filter(None, text.splitlines()))


def scan(find):
    return {f"{path} {each}" for path, source in package() for each in find(source)}


def test_every_patch_is_listed():
    assert scan(foreign_writes) == lines_of(PATCHES + OTHER_WRITES)


def test_every_function_that_reads_frames_is_listed():
    assert scan(frame_readers) == lines_of(FRAME_READERS)


@pytest.mark.parametrize(
    "body",
    [
        "queue.Queue.put = None",
        "kind = queue.Queue; kind.put = None",
        "kind: Any = find(); kind.put = None",
        "type(box).put = None",
        "setattr(box, 'put', None)",
        "vars(queue)['Queue'] = None",
    ],
)
def test_the_scan_finds_a_new_patch(body):
    assert len(foreign_writes(f"import queue\ndef patch(box): {body}")) == 1


def test_the_reference_links_to_each_adapter_that_patches():
    section = (DOCS / "reference/adapters.md").read_text().partition("## Patches")[2]
    for path in {line.split()[0] for line in lines_of(PATCHES)}:
        assert path.startswith(("durable/", "testing/")) or f"hawserdb/{path}.py" in section


# Prints the functions of the standard library that each stage of a program has replaced.
STAGES = """
import asyncio, concurrent.futures.thread, inspect, sys

def functions():
    names = [name for name in sys.modules if name.split(".")[0] in sys.stdlib_module_names]
    owners = [sys.modules[name] for name in names]
    owners += [each for owner in owners for each in vars(owner).values() if inspect.isclass(each)]
    return {
        (owner, name): each
        for owner in owners for name, each in vars(owner).items() if inspect.isroutine(each)
    }

def report(before):
    after = functions()
    changed = [key for key in before if after.get(key) is not before[key]]
    print(*sorted(f"{owner.__name__}.{name}" for owner, name in changed))
    return after

known = functions()
from hawserdb import durable
known = report(known)
job = durable.workflow(name="job")(lambda run: run.step("a", int))
job.start("a")
known = report(known)
job.run("a", ttl=600)
report(known)
"""


def test_only_an_execution_patches_the_waiting_methods(db, tmp_path):
    stages = output(python("-c", STAGES, folder=tmp_path)).splitlines()
    imported, started, executed = (set(line.split()) for line in stages)
    assert imported == set()
    started.remove("asyncio.tasks.as_completed")  # a second name
    assert started == {
        "BaseEventLoop.create_task",
        "ThreadPoolExecutor.submit",
        "asyncio.as_completed",
        "concurrent.futures.as_completed",
        "concurrent.futures.wait",
    }
    waits = {"Event.wait", "Future.exception", "Future.result", "Queue.get", "Thread.join"}
    handovers = {
        "Future.add_done_callback",
        "Queue._get",
        "Queue._put",
        "Thread.start",
        "ThreadPoolExecutor.submit",
    }
    assert executed == waits | handovers
    section = (DOCS / "reference/durable.md").read_text().partition("## Patches")[2]
    assert [name for name in started | executed if f"`{name}`" not in section] == []


@pytest.mark.parametrize(
    "patch",
    [
        "from gevent import monkey; monkey.patch_all()",
        "import asyncio; asyncio.Task = asyncio.tasks._PyTask",  # as nest_asyncio does
    ],
)
def test_a_workflow_runs_after_the_patches_of_another_library(db, tmp_path, patch):
    """tests/libraries has the slower tests, with gunicorn, Celery and nest_asyncio itself."""
    lines = (
        patch,
        "from hawserdb import durable",
        "job = durable.workflow(name='job')(lambda run: run.step('a', str, 'paid'))",
        "print(job.run('a', ttl=600))",
    )
    assert output(python("-c", "\n".join(lines), folder=tmp_path)) == "paid\n"
