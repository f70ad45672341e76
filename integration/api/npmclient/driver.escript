#!/usr/bin/env escript
%%! +sbwt none +sbwtdcpu none +sbwtdio none
%% Usage: driver.escript HOST:PORT. See driver_test.go for the commands, and for what a driver prints.

-define(TIMEOUT, 60000).

main([Endpoint]) ->
    logger:remove_handler(default),
    {ok, _} = application:ensure_all_started(eetcd),
    {ok, _} = eetcd:open(cluster, [Endpoint]),
    serve(io:fread("", "~a ~s ~d")).

serve(eof) ->
    ok;
serve({ok, [Command, Key, Number]}) ->
    execute(Command, Key, Number),
    io:format("done~n"),
    serve(io:fread("", "~a ~s ~d")).

execute(put, Key, Bytes) ->
    {ok, _} = eetcd_kv:put(eetcd_kv:with_value(request(Key), binary:copy(<<"v">>, Bytes)));
execute(list, Prefix, _) ->
    {ok, #{kvs := Pairs}} = eetcd_kv:get(eetcd_kv:with_prefix(request(Prefix))),
    [show(key, Pair) || Pair <- Pairs];
execute(watch, Prefix, Revision) ->
    Caller = self(),
    Keys = eetcd_watch:with_prefix(eetcd_watch:with_key(eetcd_watch:new(), Prefix)),
    spawn_link(fun() ->
        {ok, Stream, _} = eetcd_watch:watch(cluster, Keys#{start_revision => Revision}, ?TIMEOUT),
        Caller ! watching,
        follow(Stream)
    end),
    receive watching -> ok end.

request(Key) ->
    eetcd_kv:with_timeout(eetcd_kv:with_key(eetcd_kv:new(cluster), Key), ?TIMEOUT).

follow(Stream) ->
    Message = receive Any -> Any end,
    case eetcd_watch:watch_stream(Stream, Message) of
        {ok, _, #{canceled := true}} ->
            io:format("cancelled~n");
        {ok, Rest, #{events := Events}} ->
            [show(Type, Pair) || #{type := Type, kv := Pair} <- Events],
            follow(Rest);
        {more, Rest} ->
            follow(Rest);
        Other ->
            io:format("~w~n", [Other])
    end.

show(Kind, #{key := Key, value := Value}) ->
    io:format("~s ~s ~b~n", [Kind, Key, byte_size(Value)]).
