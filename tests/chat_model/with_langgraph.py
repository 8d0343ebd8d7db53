"""The chat with LangGraph: an agent of LangChain, whose thread keeps the history."""

from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

from fusee.integrations.langgraph import run_graph


def build(url, api, call, tokens):
    assert call == "plain", "run_graph has no streamed form"
    model = ChatOpenAI(
        model="small", base_url=url, api_key="dummy", use_responses_api=api == "responses"
    )
    graph = create_agent(model)

    async def converse(ctx, questions):
        answers, config = [], {"configurable": {"thread_id": "chat"}}
        for question in questions:
            given = {"messages": [("user", question)]}
            state = await run_graph(ctx, graph, given, config, tokens=tokens)
            answers.append(str(state["messages"][-1].text))
        return answers

    return converse
