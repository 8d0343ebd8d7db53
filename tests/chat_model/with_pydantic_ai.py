"""The chat with Pydantic AI."""

from pydantic_ai import Agent
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.openai import OpenAIProvider

from fusee.integrations.pydantic_ai import FuseeDurability

MODELS = {"chat": OpenAIChatModel, "responses": OpenAIResponsesModel}


def build(url, api, call, tokens):
    model = MODELS[api]("small", provider=OpenAIProvider(base_url=url, api_key="dummy"))
    # Otherwise an earlier answer has no `type` in the Responses API, which llama.cpp refuses.
    settings = {"openai_send_reasoning_ids": True}
    agent = Agent(model, model_settings=settings, capabilities=[FuseeDurability(tokens=tokens)])

    async def converse(ctx, questions):
        answers, history = [], []
        for question in questions:
            if call == "plain":
                result = await agent.run(question, message_history=history)
                answers.append(result.output)
            else:
                async with agent.run_stream(question, message_history=history) as result:
                    answers.append(await result.get_output())
            history = result.all_messages()
        return answers

    return converse
