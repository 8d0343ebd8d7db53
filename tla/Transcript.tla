---------------------------- MODULE Transcript ----------------------------
(* Checks that `Replication` allows a trace of real replicas.                *)
(*                                                                           *)
(* `tla/traces.py` generates `Seen`, the sequence of the replicas' states    *)
(* after each of their inputs. Between two entries, a replica may take any   *)
(* number of model steps.                                                    *)
EXTENDS Replication, Seen, TLC

VARIABLE at \* the number of entries of `Seen` that are matched so far

Batches(views) == [op \in 1..Len(views) |-> <<views[op], 0>>]

(* Prune the steps that go past the next recorded state.                     *)
IsOnTheWay(m, seen) ==
    /\ view'[m] <= seen.view /\ log'[m].view <= seen.logView
    /\ ~IsHurt(log'[m])
    /\ log'[m].view = seen.logView => IsPrefix(log'[m].batches, Batches(seen.batches))

Explain(m, seen) ==
    \/ Order(m) \/ Take(m) \/ Write(m) \/ Enter(m) \/ Install(m)
    \/ seen.hasBegun /\ (Choose(m) \/ Follow(m))
    \/ seen.hasCrashed /\ Crash(m)

Accept(m, seen) ==
    /\ view[m] = seen.view /\ log[m].view = seen.logView
    /\ log[m].batches = Batches(seen.batches) /\ log[m].written = seen.written
    /\ seen.hasBegun => bracket[m] # None \/ log[m].view = view[m]
    /\ at' = at + 1 /\ PrintT(<<"explained", at'>>)
    /\ UNCHANGED vars

TranscriptInit == StartIn(3) /\ at = 0
TranscriptNext == at < Len(Seen) /\
    LET seen == Seen[at + 1]
    IN \/ Accept(seen.member, seen)
       \/ Explain(seen.member, seen) /\ IsOnTheWay(seen.member, seen) /\ UNCHANGED at
TranscriptSpec == TranscriptInit /\ [][TranscriptNext]_<<vars, at>>
===========================================================================
