---------------------------- MODULE Replication ----------------------------
(* Three members replicate one log. A batch that a quorum holds is never     *)
(* lost or replaced.                                                         *)
(*                                                                           *)
(* The model omits time and the votes to leave a view: any member may leave  *)
(* at any time. It omits commit positions: a batch is committed once a       *)
(* quorum has acknowledged it, whether or not the primary knows. A crash and *)
(* its restart are one step, because a member that is down is merely silent. *)
(* A superblock write and the actions that wait for it are also one step, as *)
(* are a log write and its ack. Messages are never lost, and may be received *)
(* repeatedly and arbitrarily late. The number of crashes is unbounded.      *)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS ViewMax, OpMax, \* the maximum view and the maximum log length
          DamagedMax,     \* how many members may have damaged batches at once
          Run,            \* how many consecutive batches one fault damages
          Bug             \* the rule to remove, or "none"

Members == 0..2
Quorum == 2
Views == 1..ViewMax
Primary(v) == v % 3

VARIABLES
    view,     \* each member's view
    log,      \* each member's log; see NewLog
    bracket,  \* the log that a member is writing, to replace its own
    saved,    \* view and log view in each member's superblock
    told,     \* StartView and Prepare: the logs that each view's primary has sent
    left,     \* DoViewChange: reports of members that have since left that view
    acks      \* PrepareOk: the longest log that each member acknowledged in each view

vars == <<view, log, bracket, saved, told, left, acks>>

Prefix(batches, n) == SubSeq(batches, 1, n)
IsPrefix(a, b) == Len(a) <= Len(b) /\ Prefix(b, Len(a)) = a
Max(set) == CHOOSE x \in set : \A y \in set : y <= x
Min(set) == CHOOSE x \in set : \A y \in set : y >= x

(* A batch is <<view, variant>>. The sequence of batches up to it stands for *)
(* its hash.                                                                 *)
NewLog(v, start, batches) == [
    view |-> v,                 \* the log view
    start |-> start,            \* the log that this view began with
    batches |-> batches,
    written |-> Len(batches),   \* the number of batches on disk
    damaged |-> {},             \* the ops that are unreadable on disk
    doubt |-> {}]               \* uncertain ops, which the log may have held (S-11)
None == NewLog(0, <<>>, <<>>)

StartIn(v) ==
    /\ view = [m \in Members |-> v]
    /\ log = [m \in Members |-> NewLog(v, <<>>, <<>>)]
    /\ bracket = [m \in Members |-> None]
    /\ saved = [m \in Members |-> <<v, v>>]
    /\ told = {NewLog(v, <<>>, <<>>)}
    /\ left = [w \in Views |-> [m \in Members |-> None]]
    /\ acks = [w \in Views |-> [m \in Members |-> <<>>]]
Init == StartIn(1)

IsNormal(m) == log[m].view = view[m]

(* ------------------------------------------------------- normal operation *)

(* The next value of `acks` when a member's disk holds this log (G-3).       *)
Acknowledge(m, l) ==
    LET whole == IF l.damaged # {} THEN Min(l.damaged) - 1 ELSE l.written
        batches == Prefix(l.batches, IF Bug = "ack_from_memory" THEN Len(l.batches) ELSE whole)
    IN IF Len(batches) <= Len(acks[l.view][m]) THEN acks
       ELSE [acks EXCEPT ![l.view][m] = batches]

Order(m) ==
    /\ IsNormal(m) /\ m = Primary(view[m]) /\ Len(log[m].batches) < OpMax
    /\ LET op == Len(log[m].batches) + 1
           before == {t \in told : t.view = view[m] /\ Len(t.batches) = op}
           batches == Append(log[m].batches, <<view[m], Cardinality(before)>>)
       IN /\ log' = [log EXCEPT ![m].batches = batches]
          /\ told' = told \cup {NewLog(view[m], log[m].start, batches)}
    /\ UNCHANGED <<view, bracket, saved, left, acks>>

Take(m) ==
    /\ IsNormal(m) \/ Bug = "ack_after_report"
    /\ m # Primary(log[m].view)
    /\ \E t \in told :
        /\ t.view = log[m].view
        /\ Len(t.batches) = Len(log[m].batches) + 1 /\ IsPrefix(log[m].batches, t.batches)
        /\ log' = [log EXCEPT ![m].batches = t.batches]
    /\ acks' = Acknowledge(m, log'[m])
    /\ UNCHANGED <<view, bracket, saved, told, left>>

(* The primary may be the last member to write its own batch (N-1).          *)
Write(m) ==
    /\ IsNormal(m) \/ Bug = "ack_after_report"
    /\ log[m].written < Len(log[m].batches)
    /\ LET op == log[m].written + 1
       IN log' = [log EXCEPT ![m] = [@ EXCEPT !.written = op, !.doubt = @ \ {op}]]
    /\ acks' = Acknowledge(m, log'[m])
    /\ UNCHANGED <<view, bracket, saved, told, left>>

(* Some member has an intact copy of the batch.                              *)
IsReadable(batches, op) ==
    {m \in Members : IsPrefix(Prefix(batches, op), log[m].batches) /\ op \notin log[m].damaged} # {}

(* Only the next batch identifies a damaged batch, so a gap is repaired from *)
(* its end (H-9).                                                            *)
Unnamed(l) == {op \in l.damaged : op + 1 \in l.damaged}

Repair(m) ==
    /\ \E op \in log[m].damaged \ Unnamed(log[m]) :
        /\ IsReadable(log[m].batches, op)
        /\ log' = [log EXCEPT ![m].damaged = @ \ {op}]
    /\ acks' = IF IsNormal(m) THEN Acknowledge(m, log'[m]) ELSE acks
    /\ UNCHANGED <<view, bracket, saved, told, left>>

(* No member can have acknowledged an op above the primary's current head    *)
(* (H-12).                                                                   *)
LimitDoubt(m) ==
    LET v == log[m].view
        heads == IF Bug = "doubt_ended_by_old_head"
                 THEN {Len(t.batches) : t \in {t \in told : t.view = v}}
                 ELSE {Len(log[p].batches) : p \in {p \in {Primary(v)} : view[p] = v /\ IsNormal(p)}}
    IN /\ \E head \in heads : log' = [log EXCEPT ![m].doubt = {op \in @ : op <= head}]
       /\ UNCHANGED <<view, bracket, saved, told, left, acks>>

(* ------------------------------------------------------------ view change *)

(* A member reports its log up to the first gap, and the rest as uncertain   *)
(* (H-10).                                                                   *)
Reported(l) ==
    IF Unnamed(l) = {} THEN l
    ELSE LET op == Min(Unnamed(l))
         IN [l EXCEPT !.batches = Prefix(@, op - 1), !.written = op - 1,
                      !.damaged = {d \in @ : d < op},
                      !.doubt = IF Bug = "gap_is_nack" THEN @ ELSE @ \cup op..Len(l.batches)]

(* A member reports its log while it is changing to a view.                  *)
Reports(v, m) ==
    IF view[m] = v /\ ~IsNormal(m) /\ bracket[m] = None THEN Reported(log[m]) ELSE left[v][m]

(* The next value of `left`. Reports that no primary will read are dropped.  *)
Leave(m) == [v \in Views |-> [n \in Members |->
    IF m = Primary(v) /\ v <= view[m] THEN None
    ELSE IF n = m /\ v = view[m] /\ view[Primary(v)] <= v /\ log[Primary(v)].view < v
         THEN Reports(v, m) ELSE left[v][n]]]

Enter(m) ==
    /\ view[m] < ViewMax
    /\ view' = [view EXCEPT ![m] = @ + 1]
    /\ left' = Leave(m)
    /\ saved' = IF Bug = "view_not_durable" THEN saved ELSE [saved EXCEPT ![m][1] = view'[m]]
    /\ log' = IF Bug = "cut_on_rumour"
              THEN [log EXCEPT ![m] = NewLog(@.view, @.start, <<>>)] ELSE log
    /\ UNCHANGED <<bracket, told, acks>>

(* The log that a view starts with, given the reports of the members in      *)
(* `from`. The result is a set with one log, or empty if more reports are    *)
(* needed.                                                                   *)
Choice(said, from) ==
    LET newest == Max({said[m].view : m \in from})
        inside == {m \in from : said[m].view = newest \/ Bug = "longest_log_wins"}
        start == said[CHOOSE m \in from : said[m].view = newest].start
        Length(m) == Len(said[m].batches)
        Abstains(m, op) == op \in said[m].doubt /\ Bug # "doubt_is_nack"
        top == Max({Length(m) : m \in inside} \cup UNION {said[m].doubt : m \in inside})
        IsLinked(op) == Len(start) = op
            \/ (Len(start) > op /\ \E m \in from : IsPrefix(start, said[m].batches))
        Known(op) ==
            {Prefix(said[m].batches, op) : m \in {n \in inside : Length(n) >= op}}
            \cup (IF IsLinked(op) THEN {Prefix(start, op)} ELSE {})
        Holds(m, batches) == IsPrefix(batches, said[m].batches)
        IsDamaged(m, batches) == Len(batches) \in said[m].damaged
        Nacks(batches) == {m \in from :
            IF Holds(m, batches) THEN IsDamaged(m, batches) /\ Bug = "damage_is_nack"
            ELSE ~Abstains(m, Len(batches))}
        NacksOfUnknown(op) == {m \in from : /\ ~Abstains(m, op)
                                            /\ Length(m) < op \/ (m \notin inside /\ op > Len(start))}
        Verdict(op) ==
            IF Known(op) = {} THEN
                IF \/ \A m \in inside : Length(m) < op /\ ~Abstains(m, op)
                   \/ Cardinality(NacksOfUnknown(op)) >= Quorum
                THEN "end" ELSE "wait"
            ELSE IF \E batches \in Known(op), m \in from : Holds(m, batches) /\ ~IsDamaged(m, batches)
                 THEN "keep"
            ELSE IF \E batches \in Known(op) : Cardinality(Nacks(batches)) >= Quorum
                 THEN "end" ELSE "wait"
        last == CHOOSE op \in 0..top :
            /\ op = top \/ Verdict(op + 1) # "keep"
            /\ \A k \in 1..op : Verdict(k) = "keep"
    IN IF last < top /\ Verdict(last + 1) = "wait" THEN {}
       ELSE IF last = 0 THEN {<<>>} ELSE {CHOOSE b \in Known(last) : TRUE}

(* A log is replaced by one bracket that holds all new batches (I-1, I-2).   *)
Begin(m, new) ==
    /\ bracket[m] = None
    /\ bracket' = [bracket EXCEPT ![m] = new]
    /\ log' = IF Bug = "dropped_before_written"
              THEN [log EXCEPT ![m] = NewLog(@.view, @.start, <<>>)] ELSE log
    /\ saved' = IF Bug = "log_view_before_log" THEN [saved EXCEPT ![m][2] = new.view] ELSE saved

Choose(m) ==
    /\ ~IsNormal(m) /\ m = Primary(view[m])
    /\ \E said \in {[n \in Members |-> Reports(view[m], n)]} :
       \E from \in SUBSET {n \in Members : said[n] # None} :
        /\ m \in from /\ Cardinality(from) >= Quorum
        /\ \E batches \in Choice(said, from) :
            /\ \A op \in 1..Len(batches) : IsReadable(batches, op)
            /\ Begin(m, NewLog(view[m], batches, batches))
    /\ UNCHANGED <<view, told, left, acks>>

Follow(m) ==
    /\ ~IsNormal(m) \/ Bug = "started_again"
    /\ m # Primary(view[m])
    /\ \E t \in told : t.view = view[m] /\ Begin(m, t)
    /\ UNCHANGED <<view, told, left, acks>>

(* The log and the log view change together, whatever view the member is in  *)
(* (I-3).                                                                    *)
Install(m) ==
    /\ bracket[m] # None
    /\ bracket' = [bracket EXCEPT ![m] = None]
    /\ LET new == bracket[m]
           l == IF Bug = "log_without_its_view" /\ new.view < view[m]
                THEN [new EXCEPT !.view = log[m].view, !.start = log[m].start] ELSE new
           begins == l.view = view[m]
       IN /\ log' = [log EXCEPT ![m] = l]
          /\ saved' = IF Bug = "log_view_not_durable" THEN saved
                      ELSE [saved EXCEPT ![m][2] = l.view]
          /\ told' = IF begins /\ m = Primary(l.view) THEN told \cup {l} ELSE told
          /\ acks' = IF begins THEN Acknowledge(m, l) ELSE acks
    /\ UNCHANGED <<view, left>>

(* ----------------------------------------------------------------- faults *)

(* A write in flight may or may not have reached the disk.                   *)
Landed(l) == {[l EXCEPT !.batches = Prefix(@, n), !.written = n] :
              n \in {n \in l.written..(l.written + 1) : n <= Len(l.batches)}}

IsHurt(l) == l.damaged \cup l.doubt # {}

(* Consecutive batches are damaged. Either the next batch identifies the     *)
(* last of them, or they are at the end of the log and become uncertain      *)
(* (S-20, S-22).                                                             *)
Damaged(l) ==
    IF l.batches = <<>> \/ IsHurt(l)
        \/ (Run > 1 /\ l.view = ViewMax)  \* No view change would read it: this saves states.
        \/ Cardinality({m \in Members : IsHurt(log[m])}) >= DamagedMax THEN {}
    ELSE LET runs == {op..(op + Run - 1) : op \in 1..l.written}
             Doubt(r) == IF Bug = "doubt_too_short" THEN {Min(r)} ELSE r
         IN {[l EXCEPT !.damaged = r] : r \in {r \in runs : Max(r) <= l.written}} \cup
            {[l EXCEPT !.batches = Prefix(@, Min(r) - 1), !.written = Min(r) - 1, !.doubt = Doubt(r)] :
             r \in {r \in runs : Max(r) = l.written}}

(* A restarted primary never leads its view again (R-1). A restarted backup  *)
(* resumes its view (R-3).                                                   *)
Crash(m) ==
    \E landed \in Landed(log[m]) : \E l \in {landed} \cup Damaged(landed) :
        LET before == saved[m][1]
            forgets == Bug = "doubt_forgotten" /\ log[m].doubt # {}
            back == [l EXCEPT !.view = saved[m][2], !.doubt = IF forgets THEN {} ELSE @]
            moves == m = Primary(before) /\ back.view = before /\ Bug # "old_primary_leads"
        IN /\ moves => before < ViewMax
           /\ view' = [view EXCEPT ![m] = IF moves THEN before + 1 ELSE before]
           /\ left' = IF moves THEN Leave(m) ELSE left
           /\ saved' = [saved EXCEPT ![m][1] = view'[m]]
           /\ log' = [log EXCEPT ![m] = back]
           /\ acks' = IF back.view = view'[m] THEN Acknowledge(m, back) ELSE acks
           /\ bracket' = [bracket EXCEPT ![m] = None]
           /\ UNCHANGED told

Next == \E m \in Members :
    \/ Order(m) \/ Write(m) \/ Take(m) \/ Repair(m) \/ LimitDoubt(m)
    \/ Enter(m) \/ Choose(m) \/ Follow(m) \/ Install(m)
    \/ Crash(m)
Spec == Init /\ [][Next]_vars

(* ------------------------------------------------------------- invariants *)

Agree(a, b) == IsPrefix(a, b) \/ IsPrefix(b, a)
Decided(v) == {batches \in {acks[v][m] : m \in Members} :
    Cardinality({m \in Members : IsPrefix(batches, acks[v][m])}) >= Quorum}

(* A committed batch never changes: every later view starts with it.         *)
J1 == \A v \in Views : \A batches \in Decided(v) :
    \A t \in told : t.view > v => IsPrefix(batches, t.batches)

(* A member's view and log view never decrease.                              *)
J3 == [][\A m \in Members : view'[m] >= view[m] /\ log'[m].view >= log[m].view]_vars

(* A view has at most one batch for each op.                                 *)
J4 == \A a, b \in told : a.view = b.view => Agree(a.batches, b.batches)

(* Of two logs with the same log view, one is a prefix of the other.         *)
J6 == \A a, b \in Members : log[a].view = log[b].view => Agree(log[a].batches, log[b].batches)

(* An acknowledged batch is durable, and stays so until the log of a later   *)
(* view replaces the member's log.                                           *)
J7 == \A v \in Views, m \in Members : acks[v][m] # <<>> =>
    /\ saved[m][1] >= v /\ saved[m][2] >= v
    /\ log[m].view = v => \A op \in 1..Len(acks[v][m]) :
        \/ IsPrefix(Prefix(acks[v][m], op), log[m].batches) /\ log[m].written >= op
        \/ op \in log[m].doubt
=============================================================================
