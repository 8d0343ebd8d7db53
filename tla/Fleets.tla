------------------------------- MODULE Fleets -------------------------------
(* Two fleets share one workflow ID. Each has its own lease of the ID's      *)
(* shard. The workflow "fixed" stays in the default fleet, and the workflow  *)
(* "moving" changes its home any number of times.                            *)
(*                                                                           *)
(* The model takes from ShardLease that a lease has one holder, that a lost  *)
(* holder has stopped when its reservation ends, and that the server ignores *)
(* a session that it has ended. So one worker stands for each fleet.         *)
(*                                                                           *)
(* A worker decides from its memory alone, and its messages keep their       *)
(* order. A message that is late therefore looks like a decision that is     *)
(* late, and the model takes the decision and its arrival as one step. A     *)
(* call keeps what the server knew when it sent the call.                    *)
(*                                                                           *)
(* The server of this model does not check ordinals (SV-14), so OneOrdinal   *)
(* shows that a healthy session never fails that check.                      *)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS OrdinalMax, \* how many runs the ID gets
          CallsMax,   \* how many calls are unanswered at once
          PendingMax, \* how many uncommitted entries make the server wait
          Bug

VARIABLES homes,    \* in the primary's memory: the home of "moving", and whether there are fleets
          lease,    \* by fleet: "free", "granting", "held" or "reserved"
          calls,    \* the starts that the server has sent to a worker, and that have no answer
          worker,   \* by fleet: the homes in its grant, and what it knows of the ID's last run
          pending,  \* the primary's uncommitted log entries
          recorded, \* the last committed records of the homes and of the leases
          runs,     \* by ordinal: the workflow of each committed run, or None once it is gone
          isOpen,   \* whether the last of those runs is open
          refused   \* whether the server has refused the append of a healthy worker

vars == <<homes, lease, calls, worker, pending, recorded, runs, isOpen, refused>>

Fleet == {"default", "named"}
Workflow == {"fixed", "moving"}
None == ""

HomeIn(table, w) == IF w = "moving" THEN table.moving ELSE "default"
Home(w) == HomeIn(homes, w)
Homes(f, hasFleets) == [moving |-> f, hasFleets |-> hasFleets]

(* `open` is the workflow of the run `last` if that is open. A worker starts *)
(* steps only for a run that it knows to be committed.                       *)
Idle == [homes |-> Homes("default", TRUE), last |-> 0, open |-> None, isCommitted |-> FALSE]
MayAct(f) == worker[f].open # None /\ worker[f].isCommitted

(* Workflows outside the model may already have homes in named fleets.       *)
Init ==
    /\ homes \in {Homes("default", hasFleets) : hasFleets \in BOOLEAN}
    /\ lease = [f \in Fleet |-> "free"] /\ worker = [f \in Fleet |-> Idle] /\ calls = {}
    /\ pending = <<>> /\ recorded = [homes |-> homes, leased |-> {}]
    /\ runs = <<>> /\ isOpen = FALSE /\ refused = FALSE

-----------------------------------------------------------------------------
(* What the server knows                                                     *)

Pending(kind) == SelectSeq(pending, LAMBDA entry : entry.kind = kind)
Entries(kind) == {Pending(kind)[i] : i \in DOMAIN Pending(kind)}
HasRoom == Len(pending) < PendingMax

Kept == {n \in DOMAIN runs : runs[n] # None}
NewestKept == runs[CHOOSE n \in Kept : \A m \in Kept : m <= n]

(* The committed state of the ID, as a call or a look-up carries it (SV-9).  *)
IdState ==
    [last |-> IF Bug = "ordinal_reused" /\ Kept = {} THEN 0 ELSE Len(runs),
     open |-> IF isOpen THEN runs[Len(runs)] ELSE None]

(* The fleets to which the ID is pinned (FL-3).                              *)
Pins ==
    (IF Bug = "call_does_not_pin" THEN {} ELSE {call.fleet : call \in calls})
    \cup (IF Bug = "append_does_not_pin" THEN {}
          ELSE {entry.fleet : entry \in Entries("start") \cup Entries("end")})

(* The fleet that gets a start of the workflow w (FL-2, FL-3). A server that *)
(* lets the call wait for the end of the pin takes a subset of these steps.  *)
Target(w) ==
    IF Pins # {} THEN CHOOSE f \in Pins : TRUE
    ELSE IF Kept = {} \/ Bug = "routed_by_workflow" THEN Home(w)
    ELSE Home(NewestKept)

-----------------------------------------------------------------------------
(* Runs                                                                      *)

(* A worker's memory is newer than the server's state if it has appended     *)
(* since. It is older if another fleet has used the ID meanwhile.            *)
Learned(memory, state) ==
    IF state.last > memory.last /\ ~(Bug = "memory_trusted" /\ memory.last > 0)
    THEN [memory EXCEPT !.last = state.last, !.open = state.open, !.isCommitted = TRUE]
    ELSE IF state.last = memory.last THEN [memory EXCEPT !.isCommitted = TRUE]
    ELSE memory

StartEntry(f, w, ordinal) == [kind |-> "start", fleet |-> f, workflow |-> w, ordinal |-> ordinal]
Accepts(f, w) == Home(w) = f \/ Bug = "append_not_checked"

(* The server checks the append of a healthy worker (FL-4).                  *)
Submit(f, w, entry) ==
    /\ HasRoom
    /\ IF Accepts(f, w) THEN pending' = Append(pending, entry) /\ UNCHANGED refused
       ELSE refused' = TRUE /\ UNCHANGED pending

(* A start also ends the open run, as terminate_existing and continuing do.  *)
Start(f, w, memory) ==
    /\ memory.last < OrdinalMax
    /\ Submit(f, w, StartEntry(f, w, memory.last + 1))
    /\ worker' = [worker EXCEPT ![f] =
        [memory EXCEPT !.last = @ + 1, !.open = w, !.isCommitted = FALSE]]

(* The owner learns of a new home before any call that the server sends      *)
(* later. `isOwn` says whether it will take the workflow for its own.        *)
Route(w) ==
    LET f == Target(w)
        known == IF Bug = "first_home_not_told" THEN worker[f].homes ELSE homes
    IN /\ lease[f] = "held" /\ Cardinality(calls) < CallsMax
       /\ calls' = calls \cup
            {[fleet |-> f, workflow |-> w, state |-> IdState, isOwn |-> HomeIn(known, w) = f]}
       /\ UNCHANGED <<homes, lease, worker, pending, recorded, runs, isOpen, refused>>

(* The owner refuses the call, or starts a run (FL-2). The call may end      *)
(* before its start is committed.                                            *)
Answer(call) ==
    LET f == call.fleet
        memory == Learned(worker[f], call.state)
    IN /\ calls' = calls \ {call}
       /\ \/ worker' = [worker EXCEPT ![f] = memory] /\ UNCHANGED <<pending, refused>>
          \/ (call.isOwn \/ Bug = "foreign_start") /\ Start(f, call.workflow, memory)
       /\ UNCHANGED <<homes, lease, recorded, runs, isOpen>>

(* Without fleets, a worker executes its own calls for its own shards, and   *)
(* the server does not see them. News of the first fleet may take any time.  *)
StartLocally(w) ==
    /\ lease["default"] = "held"
    /\ ~worker["default"].homes.hasFleets \/ (Bug = "call_bypasses_server" /\ w = "fixed")
    /\ Start("default", w, Learned(worker["default"], IdState))
    /\ UNCHANGED <<homes, lease, calls, recorded, runs, isOpen>>

(* The lists of active and due runs follow the ID's fleet (FL-4).            *)
Load(f) ==
    /\ lease[f] = "held" /\ isOpen
    /\ Home(NewestKept) = f \/ Bug = "lists_not_filtered"
    /\ worker' = [worker EXCEPT ![f] = Learned(@, IdState)]
    /\ UNCHANGED <<homes, lease, calls, pending, recorded, runs, isOpen, refused>>

Continue(f) ==
    /\ lease[f] = "held" /\ worker[f].open # None
    /\ Start(f, worker[f].open, worker[f])
    /\ UNCHANGED <<homes, lease, calls, recorded, runs, isOpen>>

End(f) ==
    /\ lease[f] = "held" /\ worker[f].open # None
    /\ Submit(f, worker[f].open, [kind |-> "end", fleet |-> f])
    /\ worker' = [worker EXCEPT ![f].open = None]
    /\ UNCHANGED <<homes, lease, calls, recorded, runs, isOpen>>

(* Any closed run may expire or be deleted, also before an older one.        *)
Expire(n) ==
    /\ ~(isOpen /\ n = Len(runs))
    /\ runs' = [runs EXCEPT ![n] = None]
    /\ UNCHANGED <<homes, lease, calls, worker, pending, recorded, isOpen, refused>>

-----------------------------------------------------------------------------
(* Leases                                                                    *)

Leased(table) == {f \in Fleet : table[f] # "free"}

HomesEntry(table) == [kind |-> "homes", homes |-> table]
LoggedHomes ==
    IF Pending("homes") = <<>> THEN recorded.homes
    ELSE Pending("homes")[Len(Pending("homes"))].homes

(* Changed homes go into the log just before the leases. The two entries     *)
(* commit one by one, so a failover may keep only the first (FL-1).          *)
Record(table, granted) ==
    LET leases == <<[kind |-> "leases", leased |-> Leased(table), granted |-> granted]>>
        changed == IF homes = LoggedHomes THEN <<>> ELSE <<HomesEntry(homes)>>
    IN /\ HasRoom
       /\ pending' = pending \o
            IF Bug = "homes_after_leases" THEN leases \o changed ELSE changed \o leases

(* A holder that reclaims its lease has dropped its runs (SV-5), so          *)
(* reclaiming is Lapse followed by Assign.                                   *)
Assign(f) ==
    /\ lease[f] = "free"
    /\ lease' = [lease EXCEPT ![f] = "granting"]
    /\ Record(lease', f)
    /\ UNCHANGED <<homes, calls, worker, recorded, runs, isOpen, refused>>

RecordFree ==
    /\ pending = <<>> /\ recorded.leased # Leased(lease)
    /\ Record(lease, None)
    /\ UNCHANGED <<homes, lease, calls, worker, recorded, runs, isOpen, refused>>

(* The unanswered calls of a lease go back to their origins when it ends.    *)
Leave(f, state) ==
    /\ lease' = [lease EXCEPT ![f] = state]
    /\ calls' = {call \in calls : call.fleet # f}
    /\ UNCHANGED <<homes, pending, recorded, runs, isOpen, refused>>

(* A lease that is being released is "held" until this step.                 *)
Release(f) == lease[f] = "held" /\ Leave(f, "free") /\ worker' = [worker EXCEPT ![f] = Idle]

(* A worker without a session only goes on with the steps of its run.        *)
Lost(f) == IF MayAct(f) THEN [worker[f] EXCEPT !.homes = Idle.homes] ELSE Idle

CutOff(f) ==
    /\ lease[f] \in {"granting", "held"}
    /\ Leave(f, "reserved") /\ worker' = [worker EXCEPT ![f] = Lost(f)]

Lapse(f) == lease[f] = "reserved" /\ Leave(f, "free") /\ worker' = [worker EXCEPT ![f] = Idle]

(* A faulty worker starts another fleet's workflow, with an ordinal that     *)
(* would pass SV-14. The refusal ends its session (FL-4).                    *)
Trespass(f, w) ==
    LET ordinal == Len(runs) + Len(Pending("start")) + 1
    IN /\ lease[f] = "held" /\ Home(w) # f /\ HasRoom /\ ordinal <= OrdinalMax
       /\ IF Accepts(f, w)
          THEN /\ pending' = Append(pending, StartEntry(f, w, ordinal))
               /\ UNCHANGED <<homes, lease, calls, worker, recorded, runs, isOpen, refused>>
          ELSE CutOff(f)

-----------------------------------------------------------------------------
(* Homes                                                                     *)

(* A home changes only while neither fleet has a lease (FL-5).               *)
Move(to) ==
    /\ to # homes.moving
    /\ \/ lease[homes.moving] = "free"
       \/ lease[homes.moving] = "held" /\ Bug = "moved_while_held"
       \/ lease[homes.moving] = "reserved" /\ Bug = "moved_while_reserved"
    /\ lease[to] = "free" \/ Bug = "new_home_not_paused"
    /\ homes' = Homes(to, TRUE)
    /\ pending' = IF Bug = "new_home_not_paused" THEN Append(pending, HomesEntry(homes'))
                  ELSE pending
    /\ UNCHANGED <<lease, calls, worker, recorded, runs, isOpen, refused>>

(* An unused workflow gets its first home without a pause (FL-5). The server *)
(* may be stricter, and count every start of its reign. No grant needs to    *)
(* follow, so the server records this home at once.                          *)
FirstHome ==
    /\ homes.moving = "default" /\ HasRoom
    /\ homes.hasFleets \/ lease["default"] = "free" \/ Bug = "first_fleet_not_paused"
    /\ (\A n \in Kept : runs[n] # "moving") \/ Bug = "kept_run_ignored"
    /\ (\A entry \in Entries("start") : entry.workflow # "moving") \/ Bug = "new_run_ignored"
    /\ (\A call \in calls : call.workflow # "moving") \/ Bug = "sent_start_ignored"
    /\ homes' = Homes("named", TRUE)
    /\ pending' = IF Bug = "first_home_not_recorded" THEN pending
                  ELSE Append(pending, HomesEntry(homes'))
    /\ UNCHANGED <<lease, calls, worker, recorded, runs, isOpen, refused>>

-----------------------------------------------------------------------------
(* The log                                                                   *)

(* The server sends a grant when the last record that grants it commits.     *)
Grant(f) ==
    IF /\ f # None /\ lease[f] = "granting"
       /\ Cardinality({i \in DOMAIN Pending("leases") : Pending("leases")[i].granted = f}) = 1
    THEN /\ lease' = [lease EXCEPT ![f] = "held"]
         /\ worker' = [worker EXCEPT ![f] = IF f = "default" THEN [Idle EXCEPT !.homes = homes]
                                            ELSE Idle]
    ELSE UNCHANGED <<lease, worker>>

Commit ==
    /\ pending # <<>>
    /\ pending' = Tail(pending)
    /\ LET entry == Head(pending)
       IN CASE entry.kind = "homes" ->
                /\ recorded' = [recorded EXCEPT !.homes = entry.homes]
                /\ UNCHANGED <<lease, worker, runs, isOpen>>
            [] entry.kind = "leases" ->
                /\ recorded' = [recorded EXCEPT !.leased = entry.leased]
                /\ Grant(entry.granted) /\ UNCHANGED <<runs, isOpen>>
            [] entry.kind = "start" ->
                /\ runs' = Append(runs, entry.workflow) /\ isOpen' = TRUE
                /\ UNCHANGED <<lease, worker, recorded>>
            [] entry.kind = "end" ->
                isOpen' = FALSE /\ UNCHANGED <<lease, worker, recorded, runs>>
    /\ UNCHANGED <<homes, calls, refused>>

(* The next primary reads both records, and reserves the recorded leases     *)
(* (FL-1). All sessions, calls and pins end with the reign.                  *)
Failover ==
    /\ homes' = IF Bug = "homes_forgotten" THEN Homes("default", TRUE) ELSE recorded.homes
    /\ lease' = [f \in Fleet |->
        IF f \in recorded.leased /\ ~(Bug = "fleet_leases_forgotten" /\ f = "named")
        THEN "reserved" ELSE "free"]
    /\ worker' = [f \in Fleet |-> Lost(f)]
    /\ pending' = <<>> /\ calls' = {}
    /\ UNCHANGED <<recorded, runs, isOpen, refused>>

Next ==
    \/ FirstHome \/ RecordFree \/ Commit \/ Failover
    \/ \E w \in Workflow : Route(w) \/ StartLocally(w)
    \/ \E call \in calls : Answer(call)
    \/ \E n \in Kept : Expire(n)
    \/ \E f \in Fleet :
        \/ Load(f) \/ Continue(f) \/ End(f)
        \/ Assign(f) \/ Release(f) \/ CutOff(f) \/ Lapse(f) \/ Move(f)
        \/ \E w \in Workflow : Trespass(f, w)
Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* Workers of two fleets never may start steps for one run.                  *)
OneOwner == ~(MayAct("default") /\ MayAct("named") /\ worker["default"].last = worker["named"].last)

(* Each start in the log has the next ordinal, so no two runs have the same. *)
OneOrdinal == \A i \in DOMAIN Pending("start") : Pending("start")[i].ordinal = Len(runs) + i

(* The server never refuses a healthy worker's append for its fleet (FL-4).  *)
NoRefusal == ~refused
=============================================================================
