package fusee;

import fusee.errors.DecodeException;

/** One version of a workflow, with its code. */
record Definition<I, O>(Workflow<I, O> workflow, Workflow.Code<I, O> code, Message fields) {
    boolean matches(Context.Info run) {
        return workflow.name().equals(run.workflow())
                && fields.fields.get("version").equals(run.version());
    }

    Json run(Execution execution, Json input) throws Exception {
        O result = code.run(execution.context, execution.<I>decode(input, workflow.input, workflow.name()));
        return execution.next == null ? execution.encode(result, workflow.output, workflow.name()) : null;
    }

    /** Refuses the input of a start that the code could not read, and fills in defaults that would vary. */
    Json check(Codec codec, Json input) {
        I value = codec.decode(input, workflow.input);
        if (value == null && input == null) {
            throw new DecodeException("the workflow " + workflow.name() + " needs an input", null);
        }
        boolean varies = codec.differenceOnRereading(value, input, workflow.input) != null;
        return varies ? codec.encode(value, workflow.input) : input;
    }
}
