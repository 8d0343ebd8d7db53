"""The chat with the OpenAI Agents SDK."""

from agents import Agent, OpenAIChatCompletionsModel, OpenAIResponsesModel, Runner
from openai import AsyncOpenAI

from fusee.integrations.openai_agents import durable

MODELS = {"chat": OpenAIChatCompletionsModel, "responses": OpenAIResponsesModel}


def build(url, api, call, tokens):
    model = MODELS[api]("small", AsyncOpenAI(base_url=url, api_key="dummy"))
    agent = durable(Agent("Assistant", model=model), tokens=tokens)

    async def converse(ctx, questions):
        answers, history = [], []
        for question in questions:
            history.append({"role": "user", "content": question})
            if call == "plain":
                result = await Runner.run(agent, history)
            else:
                result = Runner.run_streamed(agent, history)
                async for _ in result.stream_events():
                    pass
            answers.append(result.final_output)
            history = result.to_input_list()
        return answers

    return converse
